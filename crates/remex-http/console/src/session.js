// The user of this tab. The node checks every request: the permissions here only decide what the pages offer.

import { call, get, hasStatus, hasToken, setToken } from './api.js';
import { fromText } from './bytes.js';

/** @import {Bytes} from './bytes.js' */
/** @import {Identity, Permission} from './wire.js' */

/** @typedef {{key: Bytes} | {prefix: Bytes}} Subject */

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
 * @returns {[Bytes, string]} the first key, and a string after the last key
 */
function bounds(subject) {
  return 'key' in subject ? [subject.key, `${subject.key}\0`] : [subject.prefix, `${subject.prefix}\uffff`];
}

/**
 * @param {Permission} permission
 * @returns {[Bytes, string]}
 */
function range({ key, prefix, start, end }) {
  if (start !== undefined) return [fromText(start), typeof end === 'string' ? fromText(end) : '\uffff'];
  return bounds(key === undefined ? { prefix: fromText(prefix ?? '') } : { key: fromText(key) });
}

/**
 * @param {string} verb
 * @returns {Permission[]}
 */
function permissions(verb) {
  return session.identity?.permissions.filter((it) => it.verb === verb || it.verb === 'admin') ?? [];
}

/**
 * @param {'read' | 'write' | 'admin'} verb
 * @param {Subject} subject
 * @returns {boolean}
 */
export function may(verb, subject) {
  const [start, end] = bounds(subject);
  return isRoot() || permissions(verb).map(range).some(([first, limit]) => first <= start && end <= limit);
}

/**
 * Returns the widest keys and prefixes that the user may read, in order.
 * @returns {Subject[]}
 */
export function readable() {
  if (may('read', { prefix: '' })) return [{ prefix: '' }];
  /** @type {Subject[]} */
  const subjects = permissions('read')
    .filter((it) => it.start === undefined)
    .map(({ key, prefix }) => (key === undefined ? { prefix: fromText(prefix ?? '') } : { key: fromText(key) }));
  const order = (/** @type {Subject} */ subject) => bounds(subject)[0] + ('key' in subject ? '\0' : '');
  subjects.sort((a, b) => (order(a) < order(b) ? -1 : 1));
  return subjects.filter((it, index) => !subjects.slice(0, index).some((other) => bounds(it)[1] <= bounds(other)[1]));
}
