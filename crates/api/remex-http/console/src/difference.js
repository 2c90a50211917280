// Shows the differences that the node has computed, as numbered lines.

import { fromWire } from './bytes.js';
import { fill, h } from './dom.js';
import { count } from './format.js';
import { findMarks } from './marks.js';
import { createPainter, guessLanguage } from './syntax.js';
import { badge, button, keyLink } from './ui.js';
import { oldValue } from './unchanged.js';

/** @import {Child} from './dom.js' */
/** @import {Language} from './syntax.js' */
/** @import {ReadOld} from './unchanged.js' */
/** @import {Difference, Hunk, ObjectDifference} from './wire.js' */

/** @typedef {{oldNumber: number, newNumber: number, size: number}} Gap Unchanged lines. Their number is `Infinity` at the end of the text. */

/** @type {Record<string, string>} */
export const TONES = {
  added: 'good', created: 'good', restore: 'good',
  changed: 'accent', change: 'accent', put: 'accent',
  removed: 'bad', deleted: 'bad', delete: 'bad',
  expire: 'warn',
};

/** A longer difference is cut until the user asks for all of it. */
const SHOWN_LINES_MAX = 100;
/** One click shows at most this many unchanged lines. */
const EXPANDED_LINES_MAX = 1000;
/** The number of unchanged lines that the node sends around a change. */
const CONTEXT_LINES = 3;
const TRUNCATED = 'The difference is too long to show all of it.';

/** @type {(text: string) => HTMLElement} */
const remark = (text) => h('div', { class: 'remark' }, text);

/**
 * The style sheet draws the numbers and the sign, so that a selection copies only the text.
 * @param {string} sign `+`, `-`, or a space
 * @param {(number | false)[]} numbers in the old and in the new text
 * @param {Child} content
 * @returns {HTMLElement}
 */
function showLine(sign, numbers, content) {
  return h(sign === '+' ? 'ins' : sign === '-' ? 'del' : 'div', { class: 'line' },
    numbers.map((number) => h('span', { class: 'number', 'data-number': number })), h('code', {}, content));
}

/**
 * @param {Hunk} hunk
 * @param {Language} language
 * @param {number} linesMax
 * @returns {HTMLElement[]}
 */
function showHunk({ old_start: oldNumber, new_start: newNumber, lines }, language, linesMax) {
  const [paint, marks] = [createPainter(language), findMarks(lines)];
  return lines.slice(0, linesMax).map((line, index) => {
    const [sign, text] = [line.charAt(0), line.slice(1)];
    if (sign === '\\') return remark(text.trim());
    return showLine(sign, [sign !== '+' && oldNumber++, sign !== '-' && newNumber++], paint(text, marks.get(index)));
  });
}

/**
 * @param {Hunk[]} hunks
 * @param {string} signs
 * @returns {number}
 */
function countLines(hunks, signs) {
  return hunks.flatMap((it) => it.lines).filter((line) => signs.includes(line.charAt(0))).length;
}

/**
 * Returns a button that replaces itself with the unchanged lines that it stands for.
 * @param {Gap} gap
 * @param {Language} language
 * @param {ReadOld} readOld
 * @returns {HTMLElement}
 */
function showGap({ oldNumber, newNumber, size }, language, readOld) {
  const label = size === Infinity ? 'Show the lines below' : `Show ${count(size, 'unchanged line')}`;
  const element = button(label, async () => {
    const text = await readOld();
    const hidden = text.replace(/\r?\n$/, '').split(/\r?\n/).slice(oldNumber - 1, oldNumber - 1 + size);
    const shown = hidden.slice(0, EXPANDED_LINES_MAX);
    const paint = createPainter(language);
    const rows = shown.map((line, index) => showLine(' ', [oldNumber + index, newNumber + index], paint(line)));
    const rest = { oldNumber: oldNumber + shown.length, newNumber: newNumber + shown.length, size: hidden.length - shown.length };
    if (rest.size > 0) rows.push(showGap(rest, language, async () => text));
    if (hidden.length === 0) rows.push(remark('There are no further lines.'));
    element.replaceWith(...rows);
  }, { class: 'skipped' });
  return element;
}

/**
 * Returns whether unchanged lines can follow a hunk. The node ends it after a fixed number of them.
 * @param {Hunk} hunk
 * @returns {boolean}
 */
function mayContinue({ lines }) {
  return lines.slice(-CONTEXT_LINES).every((line) => line.startsWith(' '));
}

/**
 * @param {Hunk[]} hunks
 * @param {boolean} isTruncated
 * @param {Language} language
 * @param {ReadOld} readOld
 * @returns {HTMLElement}
 */
function showHunks(hunks, isTruncated, language, readOld) {
  const element = h('div');
  /** @type {(linesMax: number) => HTMLElement} */
  const draw = (linesMax) => {
    const rows = [];
    let left = linesMax;
    let next = { oldNumber: 1, newNumber: 1 };
    for (const hunk of hunks) {
      const size = hunk.old_start - next.oldNumber;
      if (left > 0 && size > 0) rows.push(showGap({ ...next, size }, language, readOld));
      if (left > 0) rows.push(showHunk(hunk, language, left));
      left -= hunk.lines.length;
      next = { oldNumber: hunk.old_start + countLines([hunk], ' -'), newNumber: hunk.new_start + countLines([hunk], ' +') };
    }
    const last = hunks.at(-1);
    if (left < 0) {
      rows.push(button(`Show ${count(-left, 'more line')}`, () => draw(Infinity), { class: 'more' }));
    } else if (!isTruncated && last && mayContinue(last)) {
      // After a truncated difference, the remaining lines may have changed too.
      rows.push(showGap({ ...next, size: Infinity }, language, readOld));
    }
    return fill(element, rows);
  };
  return draw(SHOWN_LINES_MAX);
}

/**
 * Shows the changed parts of JSON, for which the node sends no lines if they are too many.
 * @param {NonNullable<Difference['paths']>} paths
 * @returns {HTMLElement}
 */
function showPaths(paths) {
  const [element, paint, left] = [h('div'), createPainter('json'), paths.length - SHOWN_LINES_MAX];
  const part = (/** @type {string} */ sign, /** @type {string | undefined} */ json) => json && showLine(sign, [], paint(json));
  const rows = (/** @type {number} */ end) => paths.slice(0, end).map((it) => [it.path && remark(it.path), part('-', it.old), part('+', it.new)]);
  return fill(element, rows(SHOWN_LINES_MAX),
    left > 0 && button(`Show ${count(left, 'more change')}`, () => fill(element, rows(Infinity)), { class: 'more' }));
}

/**
 * @param {ObjectDifference} difference
 * @param {ReadOld} readOld
 * @returns {Child}
 */
export function showObjectLines({ hunks = [], summary, masked, truncated }, readOld) {
  return [
    hunks.length > 0 ? showHunks(hunks, truncated, 'yaml', readOld) : remark(summary),
    masked && remark('The values of this Secret are masked.'),
    truncated && remark(TRUNCATED),
  ];
}

/**
 * @param {Difference} difference
 * @param {ReadOld} readOld
 * @returns {Child}
 */
function showLines({ key, kind, hunks = [], paths = [], summary, notes = [], truncated, ...sides }, readOld) {
  const digest = (/** @type {string} */ sign, /** @type {Difference['old']} */ side) =>
    side && showLine(sign, [], `${count(side.bytes, 'byte')}, SHA-256 ${side.sha256}`);
  if (kind === 'bytes') return [digest('-', sides.old), digest('+', sides.new), notes.map(remark)];
  if (hunks.length + paths.length === 0) return remark(summary);
  const language = kind === 'json' ? kind : guessLanguage(fromWire(key), hunks.flatMap((it) => it.lines).map((line) => line.slice(1)));
  return [hunks.length > 0 ? showHunks(hunks, truncated, language, readOld) : showPaths(paths), notes.map(remark), truncated && remark(TRUNCATED)];
}

/**
 * @param {Child} name
 * @param {string} change
 * @param {Pick<Difference, 'hunks' | 'truncated'>} difference
 * @param {Child} actions
 * @returns {HTMLElement}
 */
export function showHead(name, change, { hunks = [], truncated }, actions) {
  const [added, removed] = truncated ? [0, 0] : [countLines(hunks, '+'), countLines(hunks, '-')];
  return h('div', { class: 'difference-head' }, name, badge(change, TONES[change]),
    added > 0 && h('small', { class: 'good' }, `+${count(added)}`), removed > 0 && h('small', { class: 'bad' }, `−${count(removed)}`),
    h('div', { class: 'actions' }, actions));
}

/**
 * @param {Difference} difference of a request with the parameter `lines`
 * @param {number} oldRevision at which the key has the old value
 * @param {{hasKey?: boolean, actions?: Child}} [options]
 * @returns {HTMLElement}
 */
export function showDifference(difference, oldRevision, { hasKey = true, actions } = {}) {
  const { key, change, object } = difference;
  const readOld = oldValue(difference, oldRevision);
  return h('div', { class: 'difference' },
    hasKey && showHead(keyLink(fromWire(key)), change, object ?? difference, actions),
    object ? showObjectLines(object, readOld) : showLines(difference, readOld));
}
