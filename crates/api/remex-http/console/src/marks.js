// Finds the changed words inside the changed lines of a difference.

/** @import {Span} from './syntax.js' */

const WORDS = /[\p{L}\p{M}\p{N}_]+|\s+|[^]/gu;
/** With more words from the first to the last changed one, all of them get one mark. */
const SEARCHED_WORDS_MAX = 60;
/** A removed line looks for its new version among this many added lines. */
const SEARCHED_LINES_MAX = 8;
/** Two lines are versions of each other if this share of the shorter one has stayed. */
const SIMILARITY_MIN = 0.3;

/**
 * Finds the longest common subsequence.
 * @param {string[]} before
 * @param {string[]} after
 * @returns {[number, number][]} the positions of each common word
 */
function findCommon(before, after) {
  if (Math.max(before.length, after.length) > SEARCHED_WORDS_MAX) return [];
  const width = after.length + 1;
  const lengths = new Uint8Array((before.length + 1) * width);
  const length = (/** @type {number} */ i, /** @type {number} */ j) => lengths[i * width + j] ?? 0;
  for (let i = before.length - 1; i >= 0; i -= 1) {
    for (let j = after.length - 1; j >= 0; j -= 1) {
      lengths[i * width + j] = before[i] === after[j] ? length(i + 1, j + 1) + 1 : Math.max(length(i + 1, j), length(i, j + 1));
    }
  }
  /** @type {[number, number][]} */
  const pairs = [];
  for (let i = 0, j = 0; i < before.length && j < after.length;) {
    if (before[i] === after[j]) pairs.push([i++, j++]);
    else if (length(i + 1, j) >= length(i, j + 1)) i += 1;
    else j += 1;
  }
  return pairs;
}

/**
 * @param {string[]} words
 * @param {(index: number) => boolean} isChanged
 * @returns {Span[]} the changed words, joined across single characters such as the period in `4.2`
 */
function joinChanged(words, isChanged) {
  /** @type {Span[]} */
  const spans = [];
  let end = 0;
  for (const [index, word] of words.entries()) {
    const [start, last] = [end, spans.at(-1)];
    end += word.length;
    if (!isChanged(index)) continue;
    if (last && start - last.end <= 1) last.end = end;
    else spans.push({ start, end });
  }
  return spans;
}

/**
 * @param {string} oldLine
 * @param {string} newLine
 * @returns {{removed: Span[], added: Span[], similarity: number}}
 */
function compareLines(oldLine, newLine) {
  const [before, after] = [oldLine.match(WORDS) ?? [], newLine.match(WORDS) ?? []];
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head += 1;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;
  const common = findCommon(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  const [removed = [], added = []] = [before, after].map((words, side) =>
    joinChanged(words, (index) => index >= head && index < words.length - tail && !common.some((pair) => pair[side] === index - head)));
  const kept = removed.reduce((rest, { start, end }) => rest - oldLine.slice(start, end).trim().length, oldLine.trim().length);
  return { removed, added, similarity: kept / Math.max(Math.min(oldLine.trim().length, newLine.trim().length), 1) };
}

/**
 * Pairs removed lines with the added lines that follow them.
 * @param {string[]} lines each begins with its sign, as in a unified diff
 * @returns {Map<number, Span[]>} the changed parts by the position of their line, counted without the sign
 */
export function findMarks(lines) {
  const marks = new Map();
  const signs = lines.map((line) => line.charAt(0)).join('');
  for (const { 0: block, 1: minuses = '', 2: pluses = '', index: start } of signs.matchAll(/(-+)\\?(\+*)/g)) {
    const end = start + block.length;
    // As many added lines as removed ones are paired in their order.
    const [searched, similarityMin] = minuses.length === pluses.length ? [1, 0] : [SEARCHED_LINES_MAX, SIMILARITY_MIN];
    let next = end - pluses.length;
    for (const [offset, old] of lines.slice(start, start + minuses.length).entries()) {
      const [best] = lines.slice(next, Math.min(next + searched, end))
        .map((line, index) => ({ position: next + index, ...compareLines(old.slice(1), line.slice(1)) }))
        .sort((a, b) => b.similarity - a.similarity);
      if (!best || best.similarity < similarityMin) continue;
      marks.set(start + offset, best.removed).set(best.position, best.added);
      next = best.position + 1;
    }
  }
  return marks;
}
