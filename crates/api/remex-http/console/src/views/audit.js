// The audit log, newest first.

import { send } from '../api.js';
import { display, fromText, fromWire, toText } from '../bytes.js';
import { append, fill, h } from '../dom.js';
import { spellSetting, time } from '../format.js';
import { field, form, input } from '../forms.js';
import { go, link } from '../route.js';
import { account, badge, card, empty, heading, loading, pager, prose, row, table } from '../ui.js';
import { preview } from '../value.js';

/** @import {View} from '../route.js' */
/** @import {AuditRecord} from '../wire.js' */

const PAGE = 100;
/** One click on the button reads at most this many pages, even if the filter matches nothing in them. */
const SEARCHED_PAGES_MAX = 50;
const COLUMNS = ['Time', 'User', 'Action', 'Detail', 'From'];

/**
 * @param {number} from
 * @param {AbortSignal} signal
 * @returns {Promise<{records: AuditRecord[], newest: number}>} the next records that exist
 */
async function read(from, signal) {
  const response = await send('GET', '/v1/audit', { query: { from, page: true }, signal });
  const records = (await response.text()).split('\n').filter(Boolean).map((line) => JSON.parse(line));
  return { records, newest: Number(response.headers.get('Remex-Audit-Sequence')) };
}

/**
 * Reads the records before a sequence number. Retention and restores leave gaps, so the window grows until it has a record.
 * @param {number} end
 * @param {AbortSignal} signal
 * @returns {Promise<AuditRecord[]>} oldest first, and empty at the beginning of the log
 */
async function readBefore(end, signal) {
  const before = async (/** @type {number} */ from) => (await read(from, signal)).records.filter((it) => it.sequence < end);
  let [from, later] = [Math.max(end - PAGE, 1), end];
  let records = await before(from);
  if (records.length === 0) {
    // A binary search finds the last record before the gap.
    [from, later, records] = [1, from, await before(1)];
    if (records.length === 0) return [];
    while (later - from > PAGE) {
      const middle = Math.floor((from + later) / 2);
      if ((await before(middle)).length > 0) from = middle;
      else later = middle;
    }
    records = await before(from);
  }
  // The node ends a page early if its records are large.
  for (let last; (last = records.at(-1)) && last.sequence < end - 1;) {
    const next = await before(last.sequence + 1);
    if (next.length === 0) break;
    records.push(...next);
  }
  return records;
}

/**
 * @param {AuditRecord} record
 * @returns {HTMLElement}
 */
function showRecord(record) {
  const key = record.key === undefined ? null : fromWire(record.key);
  const detail = record.detail?.replace(/(?<=^set [\w-]+ to )\S+/, spellSetting);
  return row(COLUMNS, [
    time(record.time),
    record.user ? account(record.user) : h('span', { class: 'muted' }, record.credential),
    badge(record.action),
    [detail && prose(detail), ' ', key !== null && h('a', { class: 'key', href: link('history', { key }) }, display(key)),
      record.value !== undefined && h('code', { class: 'preview' }, preview(record))],
    h('code', { class: 'muted nowrap' }, record.address ?? '–'),
  ]);
}

/** @type {View} */
export function audit(main, params, signal) {
  const text = toText(params.get('filter') ?? '') ?? '';
  const matches = (/** @type {AuditRecord} */ { user, action, detail, key, address }) =>
    [user, action, detail, key, address].some((part) => typeof part === 'string' && part.toLowerCase().includes(text.toLowerCase()));
  const filter = input({ value: text, placeholder: 'user, action, key or address' });
  fill(main,
    heading('Audit log', 'Administration is always recorded, and changes of keys with the setting audit-keys'),
    form({ body: [field('Filter', filter)], label: 'Apply', tone: '', isInline: true, action: () => go('audit', { filter: fromText(filter.value) || null }) }),
    card('Records', loading(async () => {
      const [list, result] = [table(COLUMNS), h('div', {}, empty(text ? 'No matching record so far' : 'No records'))];
      let end = (await read(Number.MAX_SAFE_INTEGER, signal)).newest + 1;
      const more = await pager('Show older records', async () => {
        for (let pages = 0, found = 0; pages < SEARCHED_PAGES_MAX && found < PAGE / 2 && end > 1; pages += 1) {
          const records = await readBefore(end, signal);
          const rows = records.filter(matches).reverse().map(showRecord);
          [end, found] = [records[0]?.sequence ?? 1, found + rows.length];
          append(list.tBodies[0] ?? list, rows);
        }
        if (list.rows.length > 1) fill(result, list);
        return end > 1 ? 'older' : null;
      });
      return [result, more];
    })));
}
