// The live list of changes. It keeps only the newest ones and draws a few times per second, whatever the rate of writes.

import { follow, get, hasStatus, repeat } from '../api.js';
import { encodeQuery, fromText, fromWire, toText } from '../bytes.js';
import { TONES } from '../difference.js';
import { fill, h, refresh } from '../dom.js';
import { count, time } from '../format.js';
import { field, form, input } from '../forms.js';
import { go, link } from '../route.js';
import { may, permitted, readable } from '../session.js';
import { badge, button, card, empty, heading, keyLink, problem, row, table } from '../ui.js';
import { preview } from '../value.js';

/** @import {View} from '../route.js' */
/** @import {Change, HistoryPage} from '../wire.js' */

const ROWS_MAX = 100;
/** The list begins with this many changes from the history. */
const EARLIER_ROWS = 20;
const DRAW_INTERVAL_MS = 250;
const COLUMNS = ['Revision', 'Time', 'Change', 'Key', 'Value'];

/** @typedef {Pick<Change, 'type' | 'key' | 'revision' | 'time'> & {value: string}} Entry */

/**
 * @param {Entry} entry
 * @returns {HTMLElement}
 */
function showEntry({ type, key: wireKey, revision, time: when, value }) {
  const key = fromWire(wireKey);
  return row(COLUMNS, [
    h('a', { href: link('history', { key, from: revision - 1, to: revision }) }, revision),
    time(when),
    badge(type, TONES[type]),
    keyLink(key),
    h('code', { class: 'preview' }, value),
  ]);
}

/**
 * @param {Change} change
 * @param {string} filter in lower case
 * @returns {boolean}
 */
function matches({ key, value }, filter) {
  const has = (/** @type {unknown} */ part) => (typeof part === 'string' ? part : JSON.stringify(part) ?? '').toLowerCase().includes(filter);
  return filter === '' || has(key) || has(value);
}

/** @type {View} */
export function changes(main, params, signal) {
  const [prefix, text] = [params.get('prefix') ?? '', toText(params.get('filter') ?? '') ?? ''];
  const filter = text.toLowerCase();
  // A watch can have many keys and prefixes, but only one range.
  const [parts, subjects] = [permitted('read', { prefix }), readable()];
  const watched = parts.length === 1 ? parts : prefix ? [{ prefix }] : subjects.length > 0 ? subjects : parts.slice(0, 1);
  const ranges = watched.map((it) => encodeQuery(it).slice(1));
  const [list, rate, state] = [table(COLUMNS), h('span', { class: 'muted' }), h('div')];
  const rows = list.tBodies[0] ?? list;
  const waiting = empty('Waiting for changes', 'Each write appears here at once.');
  /** @type {Entry[]} The changes that are not drawn yet, oldest first. */
  let pending = [];
  /** @type {{ms: number, total: number}[]} */
  let totals = [];
  let [total, unseen, isPaused] = [0, 0, false];
  /** @type {number | null} The last revision that has arrived completely. */
  let position = null;

  const enqueue = (/** @type {Change} */ change) => {
    const { type, key, revision } = change;
    pending.push({ type, key, revision, time: change.time ?? new Date().toISOString(), value: type === 'put' ? preview(change) : '' });
  };

  const loadEarlier = async () => {
    // The history cannot select only the permitted parts of a prefix.
    if (!may('read', { prefix })) return;
    const page = /** @type {HistoryPage} */ (await get('/v1/history', { prefix, limit: EARLIER_ROWS }, signal));
    page.items.filter((change) => matches(change, filter)).reverse().forEach(enqueue);
    position = page.revision;
    draw();
  };

  const receive = (/** @type {Change & {more?: boolean}} */ event) => {
    if (event.type === 'compacted') position = null;
    else if (event.type !== 'goodbye' && !event.more) position = event.revision;
    if (event.type === 'sync') fill(state);
    if (event.key === undefined || !matches(event, filter)) return;
    enqueue(event);
    if (pending.length >= 2 * ROWS_MAX) pending = pending.slice(-ROWS_MAX);
    [total, unseen] = [total + 1, unseen + 1];
  };

  const draw = () => {
    totals = [...totals.slice(-7), { ms: performance.now(), total }];
    const first = totals[0] ?? { ms: 0, total };
    const perSecond = ((total - first.total) * 1000) / Math.max(performance.now() - first.ms, DRAW_INTERVAL_MS);
    refresh(rate, isPaused ? `Paused, ${count(unseen)} new` : `${count(perSecond)} per second, ${count(total)} in total`);
    if (isPaused || pending.length === 0) return;
    waiting.replaceWith(list);
    rows.prepend(...pending.slice(-ROWS_MAX).reverse().map(showEntry));
    while (rows.childElementCount > ROWS_MAX) rows.lastElementChild?.remove();
    [pending, unseen] = [[], 0];
  };
  const timer = setInterval(draw, DRAW_INTERVAL_MS);
  signal.addEventListener('abort', () => clearInterval(timer));

  const setPaused = (/** @type {boolean} */ value) => {
    isPaused = value;
    fill(pause, isPaused ? 'Resume' : 'Pause');
    draw();
  };
  const pause = button('Pause', () => setPaused(!isPaused), { class: 'primary' });
  // A row must not disappear under the focus or the pointer.
  list.addEventListener('focusin', () => setPaused(true));

  const path = () => `/v1/watch?${[...ranges, 'heartbeat=2s', ...(position === null ? [] : [`from=${position + 1}`])].join('&')}`;
  const watch = () => repeat(signal, () => follow(path(), signal, receive), (error) => {
    if (hasStatus(error, 410)) position = null;
    else if (error instanceof Error && 'status' in error) refresh(state, problem(error));
  });
  // If the history cannot be read, the watch either works or shows the cause.
  void loadEarlier().then(watch, watch);

  const prefixInput = input({ value: toText(prefix), placeholder: 'all keys', class: 'key' });
  const filterInput = input({ value: text, placeholder: 'in the key or the value' });
  fill(main, heading('Live changes', `The newest ${ROWS_MAX} writes, deletes and expiries`),
    form({
      body: [field('Prefix', prefixInput), field('Filter', filterInput)],
      label: 'Apply',
      tone: '',
      isInline: true,
      action: () => go('live', { prefix: fromText(prefixInput.value) || null, filter: fromText(filterInput.value) || null }),
    }),
    card('Changes', h('div', { class: 'stack changes compact' }, state, waiting), rate, pause));
}
