// Leases with their keys, and the locks among them.

import { call, get, hasStatus } from '../api.js';
import { display, fromText, fromWire, toText } from '../bytes.js';
import { append, fill, h } from '../dom.js';
import { accountName, count, duration } from '../format.js';
import { ask, field, form, input, messageField } from '../forms.js';
import { go, link, redraw } from '../route.js';
import { badge, button, card, empty, heading, loading, pager, row, table, toast } from '../ui.js';
import { preview } from '../value.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {HistoryPage, Lease, Lock, LockEntry, WireKey} from '../wire.js' */

const PAGE = 50;
const KEYS_SHOWN = 3;
const LEASE_COLUMNS = ['Lease', 'Remaining', 'Keys', ''];
const LOCK_COLUMNS = ['Lock', 'Holder', 'Lease', 'Waiting'];

/** @type {(key: WireKey) => HTMLElement} */
const keyLink = (key) => h('a', { class: 'key block', href: link('keys', { key: fromWire(key) }) }, display(fromWire(key)));
/** @type {(lease: string) => HTMLElement} */
const leaseLink = (lease) => h('a', { class: 'key', href: link('leases', { lease }) }, lease);
/** @type {(name: Bytes, signal: AbortSignal) => Promise<Lock>} */
const readLock = (name, signal) => get('/v1/locks/-', { name }, signal);

/**
 * Returns null for something that has just ended, or that the user may not read.
 * @param {unknown} error
 * @returns {null}
 */
function skip(error) {
  if ([400, 403, 404].some((status) => hasStatus(error, status))) return null;
  throw error;
}

/** @type {View} */
export function leases(main, params, signal) {
  const [lease, lock] = [params.get('lease'), params.get('lock')];
  fill(main,
    heading('Leases and locks', 'A lease deletes its keys unless it is renewed in time', button('Refresh', redraw)),
    lease ? showLease(lease, signal) : lock ? showLock(lock, signal) : showAll(signal));
}

/**
 * @param {Lease} lease
 * @returns {Child}
 */
function remaining({ remaining_ms: left, ttl_ms: ttl }) {
  return [`${duration(left)} of ${duration(ttl)}`, h('meter', { max: ttl, value: left, 'aria-hidden': 'true' })];
}

/**
 * @param {Lease} lease
 * @returns {HTMLElement}
 */
function revokeButton({ id, keys = [], next }) {
  const why = messageField();
  return button('Revoke', () => ask(`Revoke the lease ${id}?`, {
    body: [h('p', {}, `This deletes its ${next ? 'more than ' : ''}${count(keys.length, 'key')} at once, and releases its locks. Its client may not have stopped yet.`), why.field],
    label: 'Revoke',
    tone: 'danger',
    async action() {
      await call('DELETE', `/v1/leases/${id}`, { query: why.query() });
      toast('Revoked the lease.');
      go('leases');
    },
  }), { class: 'small', 'aria-label': `Revoke the lease ${id}` });
}

/**
 * Names the client behind an entry of a lock: the user that has written it, and its value.
 * @param {LockEntry} entry
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
async function showClient(entry, signal) {
  const page = /** @type {HistoryPage | null} */ (await get('/v1/history', { key: fromWire(entry.key), limit: 1, keys: true }, signal).catch(skip));
  const [user, value] = [page?.items[0]?.user, entry.value === undefined ? '' : preview(entry)];
  return [user && badge(accountName(user)), ' ', value && h('code', {}, value), h('small', { class: 'muted block' }, `since revision ${entry.revision}`)];
}

/**
 * @param {AbortSignal} signal
 * @returns {Child}
 */
function showAll(signal) {
  const [leaseTable, lockTable] = [table(LEASE_COLUMNS), table(LOCK_COLUMNS)];
  const [locks, lockNames] = [h('div', { class: 'stack' }), new Set()];

  const addLock = async (/** @type {Bytes} */ name) => {
    if (lockNames.has(name)) return;
    lockNames.add(name);
    const lock = await readLock(name, signal).catch(skip);
    if (!lock?.holder) return;
    append(lockTable.tBodies[0] ?? lockTable, row(LOCK_COLUMNS, [
      h('a', { class: 'key', href: link('leases', { lock: name }) }, display(name)),
      await showClient(lock.holder, signal), leaseLink(lock.holder.lease), lock.waiters.length >= 99 ? '99 or more' : lock.waiters.length,
    ]));
  };
  const addPage = async (/** @type {string | null} */ cursor) => {
    const page = /** @type {{items: Lease[], next: string | null}} */ (await get('/v1/leases', { limit: PAGE, cursor }, signal));
    const withKeys = await Promise.all(page.items.map(async (it) =>
      /** @type {Lease | null} */ (await get(`/v1/leases/${it.id}`, { limit: 20 }, signal).catch(skip)) ?? it));
    append(leaseTable.tBodies[0] ?? leaseTable, withKeys.map((lease) => row(LEASE_COLUMNS, [
      leaseLink(lease.id), remaining(lease),
      lease.keys?.length ? [lease.keys.slice(0, KEYS_SHOWN).map(keyLink), lease.keys.length > KEYS_SHOWN && h('span', { class: 'muted' }, 'and more')] : '–',
      revokeButton(lease),
    ])));
    // The key of a lock is its name and the id of its lease.
    await Promise.all(withKeys.flatMap(({ id, keys = [] }) => {
      const suffix = `/${id.replace(/^0+/, '')}`;
      return keys.map(fromWire).filter((key) => key.endsWith(suffix)).map((key) => addLock(key.slice(0, -suffix.length)));
    }));
    fill(locks, lockTable.rows.length > 1 ? lockTable : !page.next && empty('No lock is held'),
      page.next && h('p', { class: 'muted' }, 'These are the locks of the leases below. Show more leases, or find a lock by its name.'));
    return page.next;
  };

  const name = input({ required: true, class: 'key' });
  const search = form({ body: [field('Name of a lock', name)], label: 'Find', tone: '', isInline: true, action: () => go('leases', { lock: fromText(name.value) }) });
  return [card('Locks', h('div', { class: 'stack' }, locks, search)), card('Leases', loading(async () => {
    const more = await pager('Show more leases', addPage);
    return leaseTable.rows.length > 1 ? [leaseTable, more] : empty('No leases', 'A key with a time to live has one, and so does a lock.');
  }))];
}

/**
 * @param {Bytes} id
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showLease(id, signal) {
  const actions = h('span');
  return card(`Lease ${display(id)}`, loading(async () => {
    const [state, keys] = [h('div'), h('div')];
    const more = await pager('Show more keys', async (cursor) => {
      const lease = /** @type {Lease} */ (await get(`/v1/leases/${encodeURIComponent(toText(id) ?? '')}`, { cursor }, signal));
      fill(state, 'Remaining: ', remaining(lease));
      if (!cursor) fill(actions, revokeButton(lease));
      append(keys, lease.keys?.map(keyLink));
      return lease.next ?? null;
    });
    return [state, keys.hasChildNodes() ? keys : empty('This lease has no keys'), more];
  }), actions);
}

/**
 * @param {Bytes} name
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showLock(name, signal) {
  return card(`Lock ${display(name)}`, loading(async () => {
    const { holder, waiters } = await readLock(name, signal);
    if (!holder) return empty('This lock is free');
    return table(['Place', 'Client', 'Lease'], await Promise.all([holder, ...waiters].map(async (entry, place) =>
      [place === 0 ? badge('holder', 'accent') : place, await showClient(entry, signal), leaseLink(entry.lease)])));
  }));
}
