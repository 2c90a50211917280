// The URLs of the views, such as `#/keys?key=app/config`. The fragment keeps keys out of the logs of proxies.

import { decodeQuery, encodeQuery } from './bytes.js';

/** @import {Bytes, Query} from './bytes.js' */
/** @import {Subject} from './session.js' */

// The event `reread` on the window makes a view also read the parts that it keeps between URLs.

/** @typedef {Map<string, Bytes>} Params */
/**
 * Draws a view. `main` keeps its content while only the parameters change, and `signal` aborts when the URL changes.
 * Opening a URL never writes, because any site can link to it.
 * @typedef {(main: HTMLElement, params: Params, signal: AbortSignal) => void} View
 */

/**
 * @param {string} view
 * @param {Query} [query]
 * @returns {string}
 */
export function link(view, query = {}) {
  return `#/${view}${encodeQuery(query)}`;
}

/**
 * Opens a view, or draws it again if it is open.
 * @param {string} view
 * @param {Query} [query]
 * @returns {void}
 */
export function go(view, query) {
  const target = link(view, query);
  if (target === location.hash) redraw();
  else location.hash = target;
}

/**
 * Draws the current view with new data.
 * @returns {void}
 */
export function redraw() {
  dispatchEvent(new Event('redraw'));
}

/** @returns {{view: string, params: Params}} */
export function current() {
  const [view, ...query] = location.hash.replace(/^#\/?/, '').split('?');
  return { view: view || 'overview', params: decodeQuery(query.join('?')) };
}

/**
 * @param {Params} params
 * @returns {Subject | null}
 */
export function subjectOf(params) {
  const [key, prefix] = [params.get('key'), params.get('prefix')];
  if (key) return { key };
  return prefix === undefined ? null : { prefix };
}
