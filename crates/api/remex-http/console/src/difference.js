// Shows the differences that the node has computed.

import { display, fromWire } from './bytes.js';
import { h } from './dom.js';
import { count } from './format.js';
import { link } from './route.js';
import { badge } from './ui.js';
import { indent, jsonError } from './value.js';

/** @import {Child} from './dom.js' */
/** @import {Difference} from './wire.js' */

/** @type {Record<string, string>} */
export const TONES = { added: 'good', changed: 'accent', removed: 'bad', put: 'accent', delete: 'bad', expire: 'warn' };

/**
 * @param {string} sign `+`, `-`, or a space
 * @param {string} text
 * @returns {HTMLElement}
 */
function line(sign, text) {
  const tag = sign === '+' ? 'ins' : sign === '-' ? 'del' : 'div';
  return h(tag, { class: 'line' }, h('span', { class: 'sign' }, sign === '-' ? '−' : sign), h('span', {}, text));
}

/**
 * @param {Difference} difference
 * @returns {Child[]}
 */
function lines(difference) {
  const place = (/** @type {string} */ text) => h('div', { class: 'place' }, text);
  // The node cuts a long part, which is then no longer JSON.
  const part = (/** @type {string} */ sign, /** @type {string | undefined} */ json) =>
    typeof json === 'string' && line(sign, jsonError(json) ? json : indent(json));
  const digest = (/** @type {string} */ sign, /** @type {Difference['old']} */ side) =>
    side && line(sign, `${count(side.bytes, 'byte')}, SHA-256 ${side.sha256}`);
  switch (difference.kind) {
    case 'json':
      return (difference.paths ?? []).map((it) => [it.path && place(it.path), part('-', it.old), part('+', it.new)]);
    case 'text':
      return (difference.hunks ?? []).map((hunk) => [
        difference.change === 'changed' && place(`line ${Math.max(hunk.new_start, 1)}`),
        ...hunk.lines.map((it) => line(it.charAt(0), it.slice(1))),
      ]);
    case 'bytes':
      return [digest('-', difference.old), digest('+', difference.new)];
  }
}

/**
 * @param {Difference} difference
 * @param {boolean} [hasKey] whether to name the key
 * @returns {HTMLElement}
 */
export function showDifference(difference, hasKey = true) {
  const [key, body] = [fromWire(difference.key), lines(difference)];
  return h('div', { class: 'difference' },
    hasKey && h('div', { class: 'difference-head' },
      h('a', { class: 'key', href: link('keys', { key }) }, display(key)), badge(difference.change, TONES[difference.change])),
    ...body,
    (body.length === 0 ? [difference.summary] : difference.notes ?? []).map((text) => h('div', { class: 'place' }, text)),
    difference.truncated && h('div', { class: 'place' }, 'The difference is too long to show all of it.'));
}
