// Requests to the HTTP API of the node that serves the page.
//
// The token stays in the tab and travels in a header, which browsers never add to the requests of another site.
// That header is not `Authorization`, in which the browser may have to send the password of a proxy.

import { encodeQuery } from './bytes.js';

/** @import {Query} from './bytes.js' */

/**
 * @typedef {object} Options
 * @property {Query} [query]
 * @property {unknown} [json] the body, as JSON
 * @property {string} [body]
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 */

/** The URL of the API. It keeps a prefix that a proxy adds to the paths. */
export const ENDPOINT = new URL('..', location.origin + location.pathname).href.slice(0, -1);

/** Whether reads of keys accept what this node has, because the cluster has no quorum. */
export const reads = { areStale: false };

/**
 * Behind `remex console`, the options with which a command reaches the cluster. The URL of the page then has a secret, which
 * must not become part of a command line.
 * @type {{commandOptions: string | null}}
 */
export const relay = { commandOptions: null };

const TOKEN = 'remex.token';

/** An error response, or a request without a response of the node, whose status is 0. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{code?: string, detail?: string, hint?: string, outcome?: string}} problem
   */
  constructor(status, problem) {
    super(problem.detail ?? `the node responded with status ${status}`);
    this.status = status;
    this.code = problem.code;
    this.hint = problem.hint;
    this.mayBeApplied = problem.outcome === 'unknown';
  }
}

/**
 * @param {unknown} error
 * @param {number} status
 * @returns {boolean}
 */
export function hasStatus(error, status) {
  return error instanceof ApiError && error.status === status;
}

/** @returns {boolean} */
export function hasToken() {
  return sessionStorage.getItem(TOKEN) !== null;
}

/**
 * @param {string | null} token
 * @returns {void}
 */
export function setToken(token) {
  if (token === null) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
}

/**
 * @param {string} method
 * @param {number} status of a response that is not in the format of Remex
 * @returns {ApiError}
 */
function proxyError(method, status) {
  const tooLarge = 'the request is too large: if you use a proxy, raise its limit';
  /** @type {Record<number, string>} */
  const hints = { 401: 'reload the page to log in to the proxy', 413: tooLarge, 414: tooLarge };
  return new ApiError(0, {
    detail: `the server at ${location.host} responded with status ${status}`,
    hint: hints[status] ?? 'if it is a proxy, check that it reaches the node',
    outcome: method === 'GET' || status < 500 ? 'not_applied' : 'unknown',
  });
}

/**
 * Sends a request, and throws unless it succeeds. The window gets the event `unauthenticated` if a login is needed, and
 * `notice` if the node has a message for the user.
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 * @returns {Promise<Response>}
 */
export async function send(method, path, { query = {}, json, body, headers, signal } = {}) {
  const token = sessionStorage.getItem(TOKEN);
  let response;
  try {
    response = await fetch(ENDPOINT + path + encodeQuery(query), {
      method,
      signal,
      cache: 'no-store',
      body: json === undefined ? body : JSON.stringify(json),
      headers: {
        'Remex-Same-Origin': '1',
        'Remex-No-Challenge': '1',
        ...(token !== null && { 'Remex-Token': token }),
        ...(json !== undefined && { 'Content-Type': 'application/json' }),
        ...headers,
      },
    });
  } catch {
    signal?.throwIfAborted();
    throw new ApiError(0, {
      detail: `the ${relay.commandOptions === null ? 'node' : 'console'} at ${location.host} does not respond`,
      hint: relay.commandOptions === null ? 'check that it runs, or open the console of another member'
        : 'run `remex console` again, and open its new link',
      outcome: method === 'GET' ? 'not_applied' : 'unknown',
    });
  }
  const commandOptions = response.headers.get('Remex-Command-Options');
  if (commandOptions !== null) relay.commandOptions = decodeURIComponent(commandOptions);
  const notice = response.headers.get('Remex-Notice');
  if (notice !== null) dispatchEvent(new CustomEvent('notice', { detail: notice }));
  if (response.ok) return response;
  const problem = await response.json().catch(() => null);
  if (!problem?.code) throw proxyError(method, response.status);
  const error = new ApiError(problem.code === 'unauthenticated' ? 401 : response.status, problem);
  const isLogin = path === '/v1/auth/login' || path === '/v1/auth/whoami' || path.endsWith('/password');
  if (error.status === 401 && !isLogin) dispatchEvent(new Event('unauthenticated'));
  throw error;
}

/**
 * Sends a request, and returns the JSON of its response.
 * @template T
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 * @returns {Promise<T>}
 */
export async function call(method, path, options) {
  const text = await (await send(method, path, options)).text();
  options?.signal?.throwIfAborted();
  return JSON.parse(text || 'null');
}

/**
 * @template T
 * @param {string} path
 * @param {Query} [query]
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export function get(path, query, signal) {
  const isStale = reads.areStale && /^\/v1\/(kv|history|diff|kube|leases)\b/.test(path);
  return call('GET', path, { query: { ...query, consistency: isStale && 'stale' }, signal });
}

/**
 * Reads pages until one has entries or is the last, because the node ends a page after a limited amount of work.
 * @template {{items: unknown[], prefixes?: unknown[], next: string | null}} T
 * @param {string} path
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
export async function getPage(path, query, signal) {
  for (let cursor = query.cursor; ;) {
    // A cursor contains its range, and a long one leaves no space in the URL to repeat it.
    const omitted = String(cursor).length > 1024 ? { key: null, prefix: null, start: null, end: null } : {};
    const page = /** @type {T} */ (await get(path, { ...query, ...omitted, cursor }, signal));
    if (page.items.length > 0 || page.prefixes?.length || !page.next) return page;
    cursor = page.next;
  }
}

/**
 * Reads a stream of JSON lines until it ends. Throws if the node stays silent, because a dead machine closes no connection.
 * @template T
 * @param {string} path with its query
 * @param {AbortSignal} signal
 * @param {(event: T) => void} handle
 * @returns {Promise<void>}
 */
export async function follow(path, signal, handle) {
  const SILENCE_MS_MAX = 6000;
  const silence = new AbortController();
  const watch = () => setTimeout(() => silence.abort(), SILENCE_MS_MAX);
  let timer = watch();
  try {
    const options = { headers: { Accept: 'application/x-ndjson' }, signal: AbortSignal.any([signal, silence.signal]) };
    const reader = (await send('GET', path, options)).body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk; (chunk = await reader?.read()) && !chunk.done;) {
      clearTimeout(timer);
      timer = watch();
      const lines = chunk.value.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? '';
      for (const line of lines) if (line) handle(JSON.parse(line));
    }
  } finally {
    clearTimeout(timer);
    silence.abort();
  }
}

/**
 * Runs a task again whenever it ends, until the signal aborts.
 * @param {AbortSignal} signal
 * @param {() => Promise<void>} task
 * @param {(error: unknown) => void} ended gets null after an end without an error
 * @returns {Promise<void>}
 */
export async function repeat(signal, task, ended) {
  while (!signal.aborted) {
    const error = await task().then(() => null, (reason) => reason);
    if (signal.aborted) return;
    ended(error);
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}
