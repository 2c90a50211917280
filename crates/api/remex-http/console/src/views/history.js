// The timeline of a key or a prefix, and the difference of two revisions.

import { getPage, hasStatus } from '../api.js';
import { display, fromText, fromWire, toText } from '../bytes.js';
import { showDifference, TONES } from '../difference.js';
import { append, fill, h } from '../dom.js';
import { clip, count } from '../format.js';
import { field, form, input, select } from '../forms.js';
import { go, link, subjectOf } from '../route.js';
import { readable } from '../session.js';
import { badge, card, empty, heading, loading, pager, withSecrets } from '../ui.js';
import { revertButton } from './revert.js';
import { comparisonForm, expandable, showEnd, showOrigin } from './timeline.js';
import { nameOf } from './tree.js';

/** @import {Query} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Params, View} from '../route.js' */
/** @import {Subject} from '../session.js' */
/** @import {Change, Comparison, HistoryPage} from '../wire.js' */
/** @import {State} from './revert.js' */

const PAGE = 40;
/** The timeline grows by at least this many revisions. */
const REVISIONS_MIN = 8;
/** The timeline names this many keys of a revision, and counts the others. */
const KEYS_SHOWN = 4;

/** @type {View} */
export function history(main, params, signal) {
  const subject = subjectOf(params) ?? readable()[0] ?? { prefix: '' };
  fill(main, heading('History', 'Who changed what, and how to undo it'),
    h('div', { class: 'columns' }, subjectForm(subject), comparisonForm(params, (moments) => go('history', { ...subject, ...moments }))),
    params.get('from') && comparison(subject, params, signal),
    card('Timeline', timeline(subject, !params.get('from'), signal)));
}

/**
 * @param {Subject} subject
 * @returns {HTMLElement}
 */
function subjectForm(subject) {
  const kind = select(['Prefix', 'Key'], 'key' in subject ? 'Key' : 'Prefix');
  const name = input({ value: toText(nameOf(subject)), placeholder: 'all keys', class: 'key' });
  return form({
    body: [field('History of', kind), field('Name', name)],
    label: 'Show',
    tone: '',
    isInline: true,
    action: () => go('history', kind.value === 'Key' && name.value ? { key: fromText(name.value) } : { prefix: fromText(name.value) }),
  });
}

/**
 * @param {Change} change
 * @returns {HTMLElement}
 */
function summarize({ type, diff }) {
  if (type !== 'put') return badge(type === 'expire' ? 'expired' : 'deleted', TONES[type]);
  const summary = diff?.object?.summary ?? diff?.summary ?? 'written';
  return h('code', { class: 'muted' }, diff?.notes ? summary : clip(summary, 160));
}

/**
 * @param {Subject} subject
 * @param {boolean} opensNewest
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function timeline(subject, opensNewest, signal) {
  return loading(async () => {
    const [list, end] = [h('div', { class: 'timeline' }), h('div', { class: 'muted' })];
    let last = { revision: 0, total: 0, entry: h('details'), keys: h('span'), others: h('span') };
    const add = (/** @type {Change} */ change) => {
      const { revision } = change;
      if (revision !== last.revision) {
        const [keys, isNewest] = [h('span', { class: 'subjects' }), last.revision === 0];
        append(keys, change.message && h('span', { class: 'reason' }, change.message));
        const entry = expandable([keys, showOrigin(change, change.user)], () => showRevision(subject, revision, isNewest, signal));
        entry.open = isNewest && opensNewest;
        last = { revision, total: 0, entry, keys, others: h('span', { class: 'muted' }) };
        append(list, entry);
      }
      last.total += 1;
      if (last.total > KEYS_SHOWN) {
        // The differences of many keys would push the other entries off the screen.
        last.entry.open = false;
        append(last.keys, fill(last.others, `and ${count(last.total - KEYS_SHOWN)} more`));
      } else {
        append(last.keys, h('span', { class: 'what' }, 'prefix' in subject && h('span', { class: 'key' }, display(fromWire(change.key))), summarize(change)));
      }
    };
    /** @type {{cursor?: string, to?: number} | null} */
    let next = {};
    const addPage = async () => {
      const page = /** @type {HistoryPage} */ (await getPage('/v1/history', { ...subject, ...next, keys: true, diff: true, limit: PAGE }, signal));
      page.items.forEach(add);
      fill(end, showEnd(page.end));
      // The next page skips the rest of a long revision.
      const isCut = page.next !== null && last.total > KEYS_SHOWN;
      if (isCut) fill(last.others, `and at least ${count(last.total - KEYS_SHOWN)} more`);
      next = page.next === null ? null : isCut ? { to: last.revision - 1 } : { to: next?.to, cursor: page.next };
    };
    const more = await pager('Show older changes', async () => {
      for (const wanted = list.childElementCount + REVISIONS_MIN; next && list.childElementCount < wanted;) await addPage();
      return next && 'older';
    });
    return [list.hasChildNodes() ? list : empty('No changes'), more, end];
  });
}

/**
 * Lists the differences between two moments. Each key can be reverted alone.
 * @param {Query} query
 * @param {(page: Comparison) => State | Promise<State>} nameStart gets the first page, unless it is empty
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
async function listDifferences(query, nameStart, signal) {
  const read = (/** @type {Query} */ part) => /** @type {Promise<Comparison>} */ (getPage('/v1/diff', { ...part, lines: true }, signal));
  const list = h('div', { class: 'stack' });
  /** @type {State | undefined} */
  let start;
  const more = await pager('Show more keys', async (cursor) => {
    const page = await read({ ...query, limit: PAGE, cursor });
    for (const item of page.items) {
      const [key, state] = [fromWire(item.key), start ??= await nameStart(page)];
      append(list, withSecrets(item, item.object?.masked,
        async () => (await read({ key, from: page.from, to: page.to, show_secrets: true })).items[0],
        (it, toggle) => showDifference(it, page.from, { actions: [toggle, revertButton({ key }, state)] })));
    }
    return page.next;
  });
  return list.hasChildNodes() ? h('div', { class: 'stack' }, list, more) : empty('No difference');
}

/**
 * @param {Subject} subject
 * @param {number} revision
 * @param {boolean} isNewest
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
async function showRevision(subject, revision, isNewest, signal) {
  const before = { revision: Math.max(revision - 1, 1), name: `before revision ${revision}` };
  const query = { ...subject, from: before.revision, to: revision };
  const differences = await listDifferences(query, () => before, signal).catch((error) => {
    if (!hasStatus(error, 410)) throw error;
  });
  return [
    differences ?? empty('No earlier value is stored'),
    h('div', { class: 'actions' },
      differences ? [h('a', { href: link('history', query) }, 'Link to this change'), 'prefix' in subject && revertButton(subject, before)] : null,
      !isNewest && revertButton(subject, { revision, name: `revision ${revision}` })),
  ];
}

/**
 * Names the older side of a comparison, whose revision may be a write to other keys.
 * @param {Subject} subject
 * @param {Comparison} comparison
 * @param {AbortSignal} signal
 * @returns {Promise<State>}
 */
async function findStart(subject, { from, to }, signal) {
  if (to === from + 1) return { revision: from, name: `before revision ${to}` };
  const { items: [entry] } = /** @type {HistoryPage} */ (await getPage('/v1/history', { ...subject, to: from, keys: true, limit: 1 }, signal));
  const keys = 'key' in subject ? 'this key' : 'these keys';
  if (!entry) return { revision: from, name: 'before the oldest entry', reason: `The history has no change of ${keys} up to revision ${from}.` };
  const name = `revision ${entry.revision}`;
  if (entry.revision === from) return { revision: from, name };
  return { revision: from, name, reason: `Revision ${entry.revision} is the last change of ${keys} up to revision ${from}, so both have the same values.` };
}

/**
 * @param {Subject} subject
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function comparison(subject, params, signal) {
  const [title, revert] = [h('span', {}, 'Difference'), h('span')];
  const reason = h('p', { class: 'muted', hidden: true });
  const differences = loading(() => listDifferences({ ...subject, from: params.get('from'), to: params.get('to') || null }, async (page) => {
    const start = await findStart(subject, page, signal);
    fill(title, `Revision ${page.from} → ${page.to}`);
    fill(revert, 'prefix' in subject && revertButton(subject, start));
    fill(reason, start.reason).hidden = !start.reason;
    return start;
  }, signal));
  return card(title, h('div', { class: 'stack' }, reason, differences), revert, h('a', { href: link('history', subject) }, 'End the comparison'));
}
