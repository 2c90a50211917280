// Colors for JSON and YAML. They are found line by line, because a difference has only parts of a document.

import { h } from './dom.js';

/** @import {Leaf} from './dom.js' */

/** @typedef {'json' | 'yaml' | 'text'} Language */
/** @typedef {{start: number, end: number}} Span A part of a line. */
/** @typedef {Span & {color: 'name' | 'string' | 'literal' | 'comment'}} Token */

/** A longer line has no colors. */
const LINE_CHARS_MAX = 2000;
const JSON_TOKENS = /"(?:[^"\\]|\\.)*"?|[^\s{}[\],:"]+/g;
/** The indentation with the dashes of lists, and the name of a field with its colon. */
const YAML_START = /^( *(?:-(?: +|$))*)(?:("(?:[^"\\]|\\.)*"|'[^']*'|[^\s"'#{[][^#]*?):(?: +|$))?/;
/** A value up to its comment. */
const YAML_VALUE = /^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|.*?(?=(?:^| )#|$))/s;
const YAML_LITERAL = /^(?:true|false|null|~|[-+]?\d+(?:\.\d+)?|\{\}|\[\]|---) *$/;

/**
 * Guesses the language of a text that is not JSON.
 * @param {string} key
 * @param {string[]} lines
 * @returns {Language}
 */
export function guessLanguage(key, lines) {
  const sample = lines.slice(0, 50).filter((line) => !/^\s*(#|---|$)/.test(line));
  const fields = sample.filter((line) => /^[ -]{0,80}[\w./"'-]{1,200}:( |$)/.test(line) && !/[;,]$/.test(line)).length;
  return /\.ya?ml$/i.test(key) || (fields >= 2 && fields >= sample.length / 2) ? 'yaml' : 'text';
}

/**
 * @param {string} line
 * @returns {Token[]}
 */
function scanJson(line) {
  return [...line.matchAll(JSON_TOKENS)].map(({ 0: text, index: start }) => {
    const end = start + text.length;
    return { start, end, color: text[0] !== '"' ? 'literal' : line[end] === ':' ? 'name' : 'string' };
  });
}

/** @returns {(line: string) => Token[]} */
function createYamlScanner() {
  /** Lines with a deeper indentation than this belong to a block of text. */
  let blockDepth = Infinity;
  return (line) => {
    const depth = line.search(/\S/);
    if (depth < 0) return [];
    if (depth > blockDepth) return [{ start: depth, end: line.length, color: 'string' }];
    const [head = '', lead = '', name = ''] = line.match(YAML_START) ?? [];
    const [value = ''] = line.slice(head.length).match(YAML_VALUE) ?? [];
    const [end, opensBlock] = [head.length + value.length, /^[|>][-+\d]* *$/.test(value)];
    blockDepth = !opensBlock ? Infinity : name ? lead.length : depth;
    return [
      { start: lead.length, end: lead.length + name.length, color: 'name' },
      { start: head.length, end, color: opensBlock || YAML_LITERAL.test(value) ? 'literal' : 'string' },
      { start: end, end: line.length, color: 'comment' },
    ];
  };
}

/**
 * Returns a function that colors consecutive lines, and marks parts of them.
 * @param {Language} language
 * @returns {(line: string, marks?: Span[]) => Leaf[]}
 */
export function createPainter(language) {
  const scan = { json: scanJson, yaml: createYamlScanner(), text: () => [] }[language];
  return (line, marks = []) => {
    const tokens = line.length > LINE_CHARS_MAX ? [] : scan(line);
    let position = 0;
    const takeText = (/** @type {number} */ end) => line.slice(position, (position = Math.max(end, position)));
    const takeColored = (/** @type {number} */ end) => [
      ...tokens.filter((it) => Math.max(it.start, position) < Math.min(it.end, end))
        .flatMap((it) => [takeText(it.start), h('span', { class: `syntax-${it.color}` }, takeText(Math.min(it.end, end)))]),
      takeText(end),
    ];
    return [...marks.flatMap(({ start, end }) => [...takeColored(start), h('mark', {}, takeText(end))]), ...takeColored(line.length)];
  };
}
