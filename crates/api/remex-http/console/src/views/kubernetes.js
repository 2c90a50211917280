// The log of the objects of Kubernetes, and their differences.

import { getPage } from '../api.js';
import { fromText, fromWire, toText } from '../bytes.js';
import { showHead, showObjectLines } from '../difference.js';
import { append, fill, h } from '../dom.js';
import { count, quote } from '../format.js';
import { field, form, input } from '../forms.js';
import { go, link } from '../route.js';
import { card, command, empty, heading, loading, nameLink, pager, prose, sentence, withSecrets } from '../ui.js';
import { oldObject } from '../unchanged.js';
import { comparisonForm, expandable, moment, showEnd, showOrigin, typed } from './timeline.js';
import { summarizeObject, undoChangeButton, undoEntryButton, undoToTimeButton } from './undo.js';

/** @import {Query} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Params, View} from '../route.js' */
/** @import {Folded, KubeComparison, KubeLog, KubePage, LogEntry, ObjectId} from '../wire.js' */
/** @import {Selection} from './undo.js' */

/** @typedef {{labels?: string, release?: string}} Content selects objects by their content */
/** @typedef {{selection: Selection, content: Content, since?: string, manager?: string, deleted: boolean, all: boolean}} Filter */

const PAGE = 50;

/**
 * @param {Params} params
 * @returns {Filter}
 */
function readFilter(params) {
  const text = (/** @type {string} */ name) => params.get(name) || undefined;
  return {
    selection: { namespace: text('namespace'), kind: text('kind'), name: text('name'), etcd_prefix: text('etcd_prefix') },
    content: { labels: text('labels'), release: text('release') },
    since: text('since'),
    manager: text('manager'),
    deleted: params.has('deleted'),
    all: params.has('all'),
  };
}

/** @type {(filter: Filter) => Query} The page and the API have the same parameters. */
const toQuery = ({ selection, content, ...others }) => ({ ...selection, ...content, ...others });

/** @type {View} */
export function kubernetes(main, params, signal) {
  const filter = readFilter(params);
  const { selection, content, all } = filter;
  const query = toQuery(filter);
  const [from, to] = ['from', 'to'].map((it) => params.get(it) || undefined);
  const choice = comparisonForm(params, (moments) => go('kubernetes', { ...query, ...moments }));
  const isComparing = from !== undefined || params.has('compare');
  // The button knows no labels and no release, so it would undo more than the page shows.
  const undo = !content.labels && !content.release && undoToTimeButton(selection);
  fill(main,
    heading('Kubernetes', 'What changed, and how to undo it',
      !isComparing && h('a', { class: 'button', href: link('kubernetes', { ...query, compare: true }) }, 'Compare two times'), undo),
    filterForm(filter),
    isComparing && card('Difference',
      h('div', { class: 'stack' }, choice, from && loading(() => listDifferences(selection, { ...content, from, to, all }, signal))),
      h('a', { href: link('kubernetes', query) }, 'End the comparison')),
    card('Log', loading(() => listLog(filter, Boolean(selection.name) && !isComparing, signal))));
}

/**
 * @param {Filter} filter
 * @returns {HTMLElement}
 */
function filterForm({ selection, content, since = '', manager, deleted, all }) {
  const text = (/** @type {string | undefined} */ value, /** @type {string} */ placeholder) => input({ value: toText(value ?? ''), placeholder });
  const read = (/** @type {HTMLInputElement} */ { value }) => fromText(value.trim()) || null;
  const namespace = text(selection.namespace, 'all');
  const objects = text([selection.kind, selection.name].filter(Boolean).join('/'), 'cm,secrets');
  const labels = text(content.labels, 'app=web');
  const release = text(content.release, 'any');
  const author = text(manager, 'helm or undo');
  const start = input({ value: typed(since), placeholder: '1h or 14:05' });
  const prefix = text(selection.etcd_prefix, '/registry');
  const deletions = input({ type: 'checkbox', checked: deleted });
  const noise = input({ type: 'checkbox', checked: all });
  for (const box of [deletions, noise]) box.onchange = () => box.form?.requestSubmit();
  return form({
    body: [field('Namespace', namespace), field('Kind or object', objects), field('Labels', labels), field('Helm release', release),
      field('Manager', author), field('Since', start), field('Prefix of the keys', prefix)],
    label: 'Show',
    tone: '',
    isInline: true,
    others: [field('Only deletions', deletions), field('Also heartbeats, events and status, unfolded', noise)],
    action: () => go('kubernetes', {
      namespace: read(namespace),
      ...parseObjects(read(objects) ?? ''),
      etcd_prefix: read(prefix),
      labels: read(labels),
      release: read(release),
      manager: read(author),
      since: moment(start.value, '00:00'),
      deleted: deletions.checked,
      all: noise.checked,
    }),
  });
}

/**
 * @param {string} text such as `cm,secrets`, `deploy web` or `deploy/web svc/web`
 * @returns {{kind?: string, name?: string}}
 */
function parseObjects(text) {
  const list = text.replace(/ *, */g, ',');
  if (list.split('/').length > 2 || /,.*\//.test(list)) return { kind: list.replace(/ +/g, ',') };
  const [, kind, name] = list.match(/^([^/ ]+)[/ ]*(.+)?/) ?? [];
  return { kind, name };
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
  const query = { ...toQuery(filter), fold: true, limit: PAGE };
  const [list, notes] = [h('div', { class: 'timeline' }), h('div', { class: 'muted' })];
  const more = await pager('Show older changes', async (cursor) => {
    const page = /** @type {KubeLog} */ (await getPage('/v1/kube/log', { ...query, cursor }, signal));
    append(list, page.items.map((it) => showEntry(filter, it, (own) => offerUndo(filter.selection, it, own), signal)));
    fill(notes, ...showNotes(page));
    return page.next;
  });
  if (opensNewest) list.firstElementChild?.setAttribute('open', '');
  const isFiltered = Object.values({ ...toQuery(filter), etcd_prefix: null, all: null }).some(Boolean);
  const advice = isFiltered ? 'No stored change matches the filter.'
    : prose('Changes appear here once an API server stores its objects in this cluster. If it has the option `--etcd-prefix`, enter that prefix above.');
  return [list.hasChildNodes() ? list : empty('No changes', advice), more, notes];
}

/**
 * @param {Filter} filter
 * @param {LogEntry} entry
 * @param {(link: HTMLElement) => HTMLElement[]} showActions
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showEntry(filter, entry, showActions, signal) {
  const { selection, content, all } = filter;
  const { revision, change, folded } = entry;
  const object = narrow(selection, entry);
  const moments = { from: revision - 1, to: revision, all };
  // The objects of a release can be in any namespace.
  const namespace = selection.namespace && !content.release ? null : entry.namespace;
  const summary = summarizeObject(entry.object, namespace, change, change === 'changed' && entry.diff.summary);
  append(summary, folded && h('small', { class: 'muted' }, `+${count(folded.count)} folded`));
  return expandable([summary, showOrigin(entry, entry.manager)], async () => [
    await listDifferences(object, moments, signal),
    ...showActions(h('a', { href: link('kubernetes', { ...object, ...moments }) }, 'Link to this change')),
    folded && await listFolded(filter, revision, folded, signal),
  ]);
}

/**
 * @param {Filter} filter
 * @param {number} cause the revision of the row
 * @param {Folded} folded
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
async function listFolded(filter, cause, folded, signal) {
  const query = { ...toQuery(filter), cause, after: folded.first - 1, until: folded.last, limit: PAGE };
  const list = h('div', { class: 'timeline' });
  const more = await pager('Show more folded changes', async (cursor) => {
    const page = /** @type {KubeLog} */ (await getPage('/v1/kube/log', { ...query, cursor }, signal));
    append(list, page.items.map((it) => showEntry(filter, it, (own) => [h('div', { class: 'actions' }, own)], signal)));
    return page.next;
  });
  return h('div', { class: 'folded' }, h('strong', {}, `${count(folded.count, 'change')} by controllers`), list, more);
}

/**
 * @param {Selection} selection
 * @param {LogEntry} entry
 * @param {HTMLElement} ownLink
 * @returns {HTMLElement[]}
 */
function offerUndo(selection, entry, ownLink) {
  const { revision } = entry;
  const object = narrow(selection, entry);
  const namespace = entry.resource === 'namespaces' ? object.name : object.namespace;
  const prefix = selection.etcd_prefix ? ` --etcd-prefix ${quote(toText(selection.etcd_prefix) ?? '')}` : '';
  return [
    h('p', { class: 'muted' }, 'To take back only this change and its consequences:'),
    command(`remex kube undo ${revision}${prefix}`),
    h('div', { class: 'actions' },
      ownLink,
      undoEntryButton({ etcd_prefix: selection.etcd_prefix, namespace }, revision),
      selection.kind && !selection.name && undoEntryButton({ ...selection, kind: object.kind }, revision),
      undoEntryButton(object, revision),
      undoChangeButton(object, revision)),
  ];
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
