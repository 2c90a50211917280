// Shows the value of a key. JSON is handled as text, because parsing it would round its numbers.

import { fromText, hex, toArray, toText } from './bytes.js';
import { fill, h } from './dom.js';
import { clip, count, size } from './format.js';
import { badge, button } from './ui.js';

/** @import {Bytes} from './bytes.js' */
/** @import {Child} from './dom.js' */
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
 * @param {string} json indented
 * @returns {Child}
 */
function highlight(json) {
  let end = 0;
  return [...json.matchAll(TOKENS)].map(({ 0: token, index }) => {
    const space = json.slice(end, index);
    end = index + token.length;
    if ('{}[],:'.includes(token)) return space + token;
    const kind = token[0] !== '"' ? 'literal' : json[end] === ':' ? 'name' : 'string';
    return [space, h('span', { class: `json-${kind}` }, token)];
  });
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
  if (value.kind === 'binary') return `${kubernetesKind(value) ?? 'binary'}, ${size(value.bytes.length)}`;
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

/**
 * @param {Value} value
 * @returns {HTMLElement}
 */
export function showValue(value) {
  const element = h('div', { class: 'stack' });
  const code = (/** @type {Child} */ content) => h('pre', { class: `value ${value.kind}`, tabindex: 0 }, content);
  if (value.kind === 'binary') {
    const DUMP_BYTES = 512;
    return fill(element, code(hexDump(value.bytes.slice(0, DUMP_BYTES))), value.bytes.length > DUMP_BYTES
      && h('p', { class: 'muted' }, `The first ${DUMP_BYTES} of ${count(value.bytes.length, 'byte')}. The download has all of them.`));
  }
  const text = value.kind === 'json' ? indent(value.text) : value.text.replaceAll('\r\n', '\n');
  if (text === '') return fill(element, h('p', { class: 'muted' }, 'The value is empty.'));
  const beginning = text.slice(0, SHOWN_CHARS_MAX);
  return fill(element, code(value.kind === 'json' ? highlight(beginning) : beginning),
    beginning !== text && button('Show the whole value', () => fill(element, code(text)), { class: 'more' }));
}
