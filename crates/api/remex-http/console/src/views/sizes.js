// The keys and bytes of each folder, as in `remex tree --size`.

import { get } from '../api.js';
import { display, fromWire } from '../bytes.js';
import { fill, h, icon } from '../dom.js';
import { count, size } from '../format.js';
import { link } from '../route.js';
import { card, empty, loading, nameLink, table } from '../ui.js';
import { breadcrumbs } from './key.js';

/** @import {Bytes, Query} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Size, Sizes} from '../wire.js' */
/** @typedef {Size & {prefix: Bytes}} Folder */

const FOLDERS_MAX = 100;

/** @type {(folders: Folder[]) => Folder[]} */
const largest = (folders) => folders.sort((a, b) => b.bytes - a.bytes).slice(0, FOLDERS_MAX);

/** @type {(a: Size, b: Size) => Size} */
const plus = (a, b) => ({ keys: a.keys + b.keys, bytes: a.bytes + b.bytes });

/**
 * Adds the figures of all pages, and keeps the largest folders.
 * @param {Bytes} prefix
 * @param {(total: Size) => void} showProgress
 * @param {AbortSignal} signal
 * @returns {Promise<{total: Size, folders: Folder[]}>}
 */
async function measure(prefix, showProgress, signal) {
  let total = { keys: 0, bytes: 0 };
  let folders = /** @type {Folder[]} */ ([]);
  let query = /** @type {Query} */ ({ prefix });
  for (;;) {
    const page = /** @type {Sizes} */ (await get('/v1/sizes', query, signal));
    for (const folder of page.folders) {
      const name = fromWire(folder.prefix);
      const last = folders.at(-1);
      if (last?.prefix === name) Object.assign(last, plus(last, folder));
      else folders.push({ ...folder, prefix: name });
    }
    total = plus(total, page);
    showProgress(total);
    if (!page.next) return { total, folders: largest(folders) };
    // The last folder can continue on the next page.
    folders = [...largest(folders.slice(0, -1)), ...folders.slice(-1)];
    query = { cursor: page.next };
  }
}

/**
 * @param {Bytes} prefix
 * @param {{total: Size, folders: Folder[]}} measured
 * @returns {HTMLElement}
 */
function showTable(prefix, { total, folders }) {
  if (total.keys === 0) return empty('No keys that you may read are here');
  /** @type {(name: Child, part: Size) => Child[]} */
  const cells = (name, { keys, bytes }) =>
    [name, [size(bytes), h('meter', { max: total.bytes, value: bytes, 'aria-hidden': 'true' })], count(keys)];
  const rows = folders.map((folder) => {
    const name = nameLink(display(folder.prefix.slice(prefix.length)), link('keys', { prefix: folder.prefix, sizes: true }));
    return cells(h('span', { class: 'named' }, icon('folder'), name), folder);
  });
  const listed = folders.reduce(plus, { keys: 0, bytes: 0 });
  const rest = { keys: total.keys - listed.keys, bytes: total.bytes - listed.bytes };
  const label = folders.length < FOLDERS_MAX ? 'Keys directly in this folder' : 'All other keys';
  if (rest.keys > 0) rows.push(cells(h('span', { class: 'muted' }, label), rest));
  return table(['Name', 'Size', 'Keys'], rows);
}

/**
 * @param {Bytes} prefix
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function showSizes(prefix, signal) {
  const summary = h('span', { class: 'muted' });
  const showTotal = (/** @type {Size} */ total) => fill(summary, `${count(total.keys, 'key')}, ${size(total.bytes)}`);
  return card(breadcrumbs(prefix), loading(async () => showTable(prefix, await measure(prefix, showTotal, signal))),
    summary,
    h('a', { class: 'button', href: link('keys', { prefix }) }, 'Show keys'));
}
