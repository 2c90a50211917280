// The user of this tab. The node checks every request: the permissions here only decide what the pages offer.

import { call, get, hasStatus, hasToken, setToken } from './api.js';
import { fromText } from './bytes.js';

/** @import {Bytes} from './bytes.js' */
/** @import {Identity, Permission} from './wire.js' */

/** @typedef {{key: Bytes} | {prefix: Bytes}} Subject */
/** @typedef {'read' | 'write' | 'admin'} Verb */

/** Compares as greater than every key. */
const NO_END = '\uffff';

/** @type {{identity: Identity | null, hasUsers: boolean, isKnown: boolean}} */
export const session = { identity: null, hasUsers: false, isKnown: false };

/**
 * Reads the user. Without a quorum this fails, and the pages offer everything until it is repeated.
 * @returns {Promise<void>}
 */
export async function identify() {
  const options = { headers: { 'Remex-Timeout-Ms': '1500' } };
  try {
    const status = /** @type {{enabled: boolean}} */ (await call('GET', '/v1/auth/status', options));
    session.hasUsers = status.enabled;
    session.identity = status.enabled ? await call('GET', '/v1/auth/whoami', options) : null;
    session.isKnown = true;
  } catch (error) {
    Object.assign(session, { identity: null, isKnown: false });
    if (hasStatus(error, 401)) throw error;
    // The state of the cluster needs no quorum, so it shows whether a login is needed.
    await get('/v1/cluster');
  }
}

/**
 * Forgets the token and the unsaved texts, and revokes a token that a login has created.
 * @returns {Promise<void>}
 */
export async function logOut() {
  const token = session.identity?.token;
  if (hasToken() && token?.login) await call('DELETE', `/v1/auth/tokens/${token.id}`).catch(() => null);
  setToken(null);
  sessionStorage.clear();
  location.reload();
}

/** @returns {boolean} */
export function isRoot() {
  return session.identity?.roles.includes('root') ?? true;
}

/**
 * @param {Subject} subject
 * @returns {[Bytes, Bytes]} the first key, and the first key after the last one or `NO_END`
 */
function bounds(subject) {
  if ('key' in subject) return [subject.key, `${subject.key}\0`];
  const stem = subject.prefix.replace(/\xff+$/, '');
  return [subject.prefix, stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : NO_END];
}

/** @type {(permission: Permission) => Subject} */
const keyOrPrefix = ({ key, prefix }) => (key === undefined ? { prefix: fromText(prefix ?? '') } : { key: fromText(key) });

/**
 * @param {Permission} it
 * @returns {[Bytes, Bytes]}
 */
function range(it) {
  return it.start === undefined ? bounds(keyOrPrefix(it)) : [fromText(it.start), it.end ? fromText(it.end) : NO_END];
}

/**
 * @param {string} verb
 * @returns {Permission[]}
 */
function permissions(verb) {
  return session.identity?.permissions.filter((it) => it.verb === verb || it.verb === 'admin') ?? [];
}

/**
 * Returns the parts of a key or a prefix that the permissions cover, in order and without overlaps.
 * @param {Verb} verb
 * @param {Subject} subject
 * @returns {{start: Bytes, end: Bytes | null}[]}
 */
export function permitted(verb, subject) {
  const [start, end] = bounds(subject);
  /** @type {[Bytes, Bytes][]} */
  const granted = isRoot() ? [[start, end]] : permissions(verb).map(range).sort(([a], [b]) => (a < b ? -1 : 1));
  /** @type {[Bytes, Bytes][]} */
  const parts = [];
  for (const [first, limit] of granted) {
    const [from, to, last] = [first > start ? first : start, limit < end ? limit : end, parts.at(-1)];
    if (last && from <= last[1]) last[1] = to > last[1] ? to : last[1];
    else if (from < to) parts.push([from, to]);
  }
  return parts.map(([from, to]) => ({ start: from, end: to === NO_END ? null : to }));
}

/**
 * @param {Verb} verb
 * @param {Subject} subject
 * @returns {boolean}
 */
export function may(verb, subject) {
  const [[start, end], [part]] = [bounds(subject), permitted(verb, subject)];
  return part?.start === start && (part.end ?? NO_END) === end;
}

/**
 * Returns the widest keys and prefixes that the user may read, in order.
 * @returns {Subject[]}
 */
export function readable() {
  if (may('read', { prefix: '' })) return [{ prefix: '' }];
  const subjects = permissions('read').filter((it) => it.start === undefined).map(keyOrPrefix);
  const order = (/** @type {Subject} */ subject) => bounds(subject)[0] + ('key' in subject ? '\0' : '');
  subjects.sort((a, b) => (order(a) < order(b) ? -1 : 1));
  return subjects.filter((it, index) => !subjects.slice(0, index).some((other) => bounds(it)[1] <= bounds(other)[1]));
}
