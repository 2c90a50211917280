// The log of the objects of Kubernetes, and their differences.

import { getPage } from '../api.js';
import { fromText, fromWire, toText } from '../bytes.js';
import { showHead, showObjectLines } from '../difference.js';
import { append, fill, h } from '../dom.js';
import { field, form, input } from '../forms.js';
import { go, link } from '../route.js';
import { card, empty, heading, loading, nameLink, pager, prose, sentence, withSecrets } from '../ui.js';
import { oldObject } from '../unchanged.js';
import { comparisonForm, expandable, moment, showEnd, showOrigin, typed } from './timeline.js';
import { summarizeObject, undoEntryButton, undoToTimeButton } from './undo.js';

/** @import {Query} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {KubeComparison, KubeLog, KubePage, LogEntry, ObjectId} from '../wire.js' */
/** @import {Selection} from './undo.js' */

/** @typedef {{selection: Selection, since?: string, all: boolean}} Filter */

const PAGE = 50;

/** @type {View} */
export function kubernetes(main, params, signal) {
  const [namespace, kind, name, prefix, since, from, to] =
    ['namespace', 'kind', 'name', 'etcd_prefix', 'since', 'from', 'to'].map((it) => params.get(it) || undefined);
  const [selection, all] = [{ namespace, kind, name, etcd_prefix: prefix }, params.has('all')];
  const [filter, query] = [{ selection, since, all }, { ...selection, since, all }];
  const choice = comparisonForm(params, (moments) => go('kubernetes', { ...query, ...moments }));
  const isComparing = from !== undefined || params.has('compare');
  fill(main,
    heading('Kubernetes', 'What changed, and how to undo it',
      !isComparing && h('a', { class: 'button', href: link('kubernetes', { ...query, compare: true }) }, 'Compare two times'), undoToTimeButton(selection)),
    filterForm(filter),
    isComparing && card('Difference', h('div', { class: 'stack' }, choice, from && loading(() => listDifferences(selection, { from, to, all }, signal))),
      h('a', { href: link('kubernetes', query) }, 'End the comparison')),
    card('Log', loading(() => listLog(filter, Boolean(name) && !isComparing, signal))));
}

/**
 * @param {Filter} filter
 * @returns {HTMLElement}
 */
function filterForm({ selection, since = '', all }) {
  const text = (/** @type {string | undefined} */ value, /** @type {string} */ placeholder) => input({ value: toText(value ?? ''), placeholder });
  const [namespace, prefix] = [text(selection.namespace, 'all'), text(selection.etcd_prefix, '/registry')];
  const objects = text([selection.kind, selection.name].filter(Boolean).join('/'), 'pods or deploy/web');
  const [start, noise] = [input({ value: typed(since), placeholder: '1h or 14:05' }), input({ type: 'checkbox', checked: all })];
  const read = (/** @type {HTMLInputElement} */ { value }) => fromText(value.trim()) || null;
  noise.onchange = () => noise.form?.requestSubmit();
  return form({
    body: [field('Namespace', namespace), field('Kind or object', objects), field('Since', start), field('Prefix of the keys', prefix)],
    label: 'Show',
    tone: '',
    isInline: true,
    others: field('Also heartbeats, events and status', noise),
    action() {
      const [, kind, name] = read(objects)?.match(/^([^/ ]*)[/ ]*(.+)?/) ?? [];
      go('kubernetes', { namespace: read(namespace), kind, name, etcd_prefix: read(prefix), since: moment(start.value, '00:00'), all: noise.checked });
    },
  });
}

/**
 * @param {Selection} selection
 * @param {ObjectId} object
 * @returns {Selection} only this object
 */
function narrow(selection, { resource, namespace, name }) {
  return { ...selection, namespace: fromText(namespace ?? '') || undefined, kind: fromText(resource), name: fromText(name) };
}

/** @type {(page: KubePage) => Child[]} */
const showNotes = ({ notes, end }) => [notes.map((it) => h('p', {}, prose(sentence(it)))), showEnd(end)];

/**
 * @param {Filter} filter
 * @param {boolean} opensNewest
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
async function listLog(filter, opensNewest, signal) {
  const { selection, since, all } = filter;
  const [list, notes] = [h('div', { class: 'timeline' }), h('div', { class: 'muted' })];
  const more = await pager('Show older changes', async (cursor) => {
    const page = /** @type {KubeLog} */ (await getPage('/v1/kube/log', { ...selection, since, all, limit: PAGE, cursor }, signal));
    append(list, page.items.map((it) => showEntry(filter, it, signal)));
    fill(notes, ...showNotes(page));
    return page.next;
  });
  if (opensNewest) list.firstElementChild?.setAttribute('open', '');
  const advice = selection.kind || selection.namespace || since ? 'No stored change matches the filter.'
    : prose('Changes appear here once an API server stores its objects in this cluster. If it has the option `--etcd-prefix`, enter that prefix above.');
  return [list.hasChildNodes() ? list : empty('No changes', advice), more, notes];
}

/**
 * @param {Filter} filter
 * @param {LogEntry} entry
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showEntry({ selection, all }, entry, signal) {
  const { revision, change } = entry;
  const [object, moments] = [narrow(selection, entry), { from: revision - 1, to: revision, all }];
  const namespace = entry.resource === 'namespaces' ? object.name : object.namespace;
  const summary = summarizeObject(entry.object, selection.namespace ? null : entry.namespace, change, change === 'changed' && entry.diff.summary);
  return expandable([summary, showOrigin(entry, entry.manager)], async () => [
    await listDifferences(object, moments, signal),
    h('div', { class: 'actions' },
      h('a', { href: link('kubernetes', { ...object, ...moments }) }, 'Link to this change'),
      undoEntryButton({ etcd_prefix: selection.etcd_prefix, namespace }, revision),
      selection.kind && !selection.name && undoEntryButton({ ...selection, kind: object.kind }, revision),
      undoEntryButton(object, revision)),
  ]);
}

/**
 * @param {Selection} selection
 * @param {Query} query the two moments, and whether to show all changes
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
async function listDifferences(selection, query, signal) {
  const read = (/** @type {Query} */ part) => /** @type {Promise<KubeComparison>} */ (getPage('/v1/kube/diff', { ...query, ...part }, signal));
  const [list, notes] = [h('div', { class: 'stack' }), h('div', { class: 'muted' })];
  const more = await pager('Show more objects', async (cursor) => {
    const page = await read({ ...selection, limit: PAGE, cursor });
    for (const item of page.items) {
      const object = narrow(selection, item);
      const name = [nameLink(item.object, link('kubernetes', object)), item.namespace && h('span', { class: 'muted' }, `in ${item.namespace}`)];
      const current = item.change !== 'deleted' && h('a', { href: link('keys', { key: fromWire(item.key) }) }, h('small', {}, 'Current YAML'));
      append(list, withSecrets(item, item.diff.masked,
        async () => (await read({ ...object, from: page.from, to: page.to, show_secrets: true })).items[0],
        ({ change, diff }, toggle) => h('div', { class: 'difference' }, showHead(name, change, diff, [current, toggle]),
          showObjectLines(diff, oldObject(item.key, page.from, diff, { status: Boolean(query.all), managedFields: Boolean(query.all) })))));
    }
    fill(notes, ...showNotes(page));
    return page.next;
  });
  return h('div', { class: 'stack' }, list.hasChildNodes() ? list : empty('No difference'), more, notes);
}
