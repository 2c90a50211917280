// Shows the value of a key. JSON is handled as text, because parsing it would round its numbers.

import { fromText, hex, toArray, toText } from './bytes.js';
import { fill, h } from './dom.js';
import { clip, count, size } from './format.js';
import { createPainter, guessLanguage } from './syntax.js';
import { badge, button } from './ui.js';

/** @import {Bytes} from './bytes.js' */
/** @import {Child} from './dom.js' */
/** @import {Language} from './syntax.js' */
/** @import {ValueFields} from './wire.js' */

/** @typedef {{kind: 'json' | 'text', text: string} | {kind: 'binary', bytes: Bytes}} Value */

/** A longer value is cut until the user asks for all of it, and has no colors. */
const SHOWN_CHARS_MAX = 40_000;
/** Deeper levels get no further indentation, so that the size of the indented text stays linear. */
const INDENT_DEPTH_MAX = 20;
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/**
 * @param {string} text
 * @returns {string | null} why the text is not JSON
 */
export function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/**
 * @param {ValueFields} fields
 * @returns {Value}
 */
export function valueOf({ value, json, text }) {
  if (json) return { kind: 'json', text: text ?? JSON.stringify(value) };
  if (typeof value !== 'string') return { kind: 'binary', bytes: atob(/** @type {{base64: string}} */ (value).base64) };
  if (value.includes('\0')) return { kind: 'binary', bytes: fromText(value) };
  // The API of etcd does not mark JSON.
  return { kind: /^\s*[{[]/.test(value) && !jsonError(value) ? 'json' : 'text', text: value };
}

/**
 * @param {Value} value
 * @returns {Uint8Array<ArrayBuffer>}
 */
export function bytesOf(value) {
  return value.kind === 'binary' ? toArray(value.bytes) : new TextEncoder().encode(value.text);
}

/**
 * @param {string} json
 * @returns {string} the JSON without white space
 */
export function compact(json) {
  return json.match(TOKENS)?.join('') ?? '';
}

/**
 * @param {string} json
 * @returns {string} the JSON with one field in each line
 */
export function indent(json) {
  const tokens = json.match(TOKENS) ?? [];
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  const isOpening = (/** @type {string | undefined} */ token) => token === '{' || token === '[';
  const isClosing = (/** @type {string | undefined} */ token) => token === '}' || token === ']';
  return tokens.map((token, index) => {
    if (isOpening(token)) depth += 1;
    if (isClosing(token)) depth -= 1;
    if (isOpening(token) && !isClosing(tokens[index + 1])) return token + newLine();
    if (isClosing(token) && !isOpening(tokens[index - 1])) return newLine() + token;
    return token === ',' ? token + newLine() : token === ':' ? ': ' : token;
  }).join('');
}

/**
 * Reads the leading fields of a protobuf message that have a length, which are all that the envelope of Kubernetes needs.
 * @param {Bytes} message
 * @returns {Map<number, Bytes>}
 */
function protobufFields(message) {
  const fields = new Map();
  for (let at = 0; at < message.length && (message.charCodeAt(at) & 0x87) === 2;) {
    const number = message.charCodeAt(at++) >> 3;
    let length = 0;
    for (let shift = 0, byte = 0x80; byte & 0x80 && shift < 28; shift += 7) {
      byte = message.charCodeAt(at++);
      length |= (byte & 0x7f) << shift;
    }
    fields.set(number, message.slice(at, (at += length)));
  }
  return fields;
}

/**
 * Returns the kind of a Kubernetes object, such as `Pod v1`.
 * @param {Value} value
 * @returns {string | null}
 */
export function kubernetesKind(value) {
  let [kind, version] = /** @type {unknown[]} */ ([]);
  if (value.kind === 'json') {
    if (value.text.includes('"apiVersion"')) ({ kind, apiVersion: version } = JSON.parse(value.text));
  } else {
    const bytes = value.kind === 'binary' ? value.bytes : value.text;
    if (bytes.startsWith('k8s:enc:')) return 'Encrypted object';
    if (!bytes.startsWith('k8s\0')) return null;
    const type = protobufFields(protobufFields(bytes.slice(4)).get(1) ?? '');
    [version, kind] = [1, 2].map((number) => toText(type.get(number) ?? ''));
    if (!kind || version === null) return 'Damaged object';
  }
  return kind && typeof kind === 'string' && typeof version === 'string' ? clip(`${kind} ${version}`, 80) : null;
}

/**
 * @param {Value} value
 * @returns {Child} the type and the size
 */
export function describe(value) {
  const kind = kubernetesKind(value);
  return [
    kind && badge(`Kubernetes: ${kind}`, 'accent'),
    badge({ json: 'JSON', text: 'Text', binary: 'Binary' }[value.kind]),
    badge(size(bytesOf(value).length)),
  ];
}

/**
 * @param {ValueFields} fields
 * @param {string} [searched]
 * @returns {string} one line of a value, from its beginning or from shortly before the searched text
 */
export function preview(fields, searched = '') {
  const value = valueOf(fields);
  // The text of an object could be that of a Secret.
  const kind = kubernetesKind(value);
  if (kind || value.kind === 'binary') return `${kind ?? 'binary'}, ${size(value.kind === 'binary' ? value.bytes.length : bytesOf(value).length)}`;
  const start = searched ? Math.max(value.text.toLowerCase().indexOf(searched.toLowerCase()) - 12, 0) : 0;
  return clip((start > 0 ? '…' : '') + value.text.slice(start, start + 400).replace(/\s+/g, ' '), 140);
}

/**
 * @param {Bytes} bytes
 * @returns {string}
 */
function hexDump(bytes) {
  return (bytes.match(/[^]{1,16}/g) ?? [])
    .map((line) => `${[...line].map(hex).join(' ').padEnd(47)}  ${line.replace(/[^ -~]/g, '.')}`).join('\n');
}

/** @type {(kind: string, content: Child) => HTMLElement} */
const code = (kind, content) => h('pre', { class: `value ${kind}`, tabindex: 0 }, content);

/**
 * @param {string} text
 * @param {Language} language
 * @returns {HTMLElement}
 */
export function showText(text, language) {
  const [element, beginning, paint] = [h('div', { class: 'stack' }), text.slice(0, SHOWN_CHARS_MAX), createPainter(language)];
  return fill(element, code(language, beginning.split('\n').map((line, index) => [index > 0 && '\n', ...paint(line)])),
    beginning !== text && button('Show the whole value', () => fill(element, code(language, text)), { class: 'more' }));
}

/**
 * @param {Value} value
 * @param {Bytes} key
 * @returns {HTMLElement}
 */
export function showValue(value, key) {
  if (value.kind === 'binary') {
    const DUMP_BYTES = 512;
    return h('div', { class: 'stack' }, code('binary', hexDump(value.bytes.slice(0, DUMP_BYTES))), value.bytes.length > DUMP_BYTES
      && h('p', { class: 'muted' }, `The first ${DUMP_BYTES} of ${count(value.bytes.length, 'byte')}. The download has all of them.`));
  }
  if (value.kind === 'json') return showText(indent(value.text), 'json');
  const text = value.text.replaceAll('\r\n', '\n');
  return text === '' ? h('p', { class: 'muted' }, 'The value is empty.') : showText(text, guessLanguage(key, text.split('\n')));
}
