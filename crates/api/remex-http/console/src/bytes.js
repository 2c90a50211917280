// Keys and values can have any bytes. The console holds them as `Bytes`, which compare in the order of the store.

/** @import {WireKey} from './wire.js' */

/** @typedef {string} Bytes A string with one character for each byte. */

/** Browsers limit the number of arguments of a function. */
const CHUNK_BYTES = 8192;

/**
 * @param {string} text
 * @returns {Bytes}
 */
export function fromText(text) {
  const array = new TextEncoder().encode(text);
  let bytes = '';
  for (let start = 0; start < array.length; start += CHUNK_BYTES) {
    bytes += String.fromCharCode(...array.subarray(start, start + CHUNK_BYTES));
  }
  return bytes;
}

/**
 * @param {Bytes} bytes
 * @returns {Uint8Array<ArrayBuffer>}
 */
export function toArray(bytes) {
  return Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
}

/**
 * @param {Bytes} bytes
 * @returns {string | null} null unless the bytes are UTF-8
 */
export function toText(bytes) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
  } catch {
    return null;
  }
}

/**
 * @param {WireKey} key
 * @returns {Bytes}
 */
export function fromWire(key) {
  return typeof key === 'string' ? fromText(key) : atob(key.base64);
}

/**
 * @param {Bytes} key
 * @returns {WireKey}
 */
export function toWire(key) {
  return toText(key) ?? { base64: btoa(key) };
}

/**
 * @param {string} byte
 * @returns {string} two hexadecimal digits
 */
export function hex(byte) {
  return byte.charCodeAt(0).toString(16).padStart(2, '0');
}

/**
 * Returns a key as one line of text for people.
 * @param {Bytes} key
 * @returns {string}
 */
export function display(key) {
  const text = toText(key) ?? key.replace(/[\x80-\xff]/g, (byte) => `\\x${hex(byte)}`);
  return text.replaceAll('\n', '\\n').replaceAll('\t', '\\t');
}

/**
 * Percent-encodes bytes for a query.
 * @param {Bytes} bytes
 * @returns {string}
 */
export function encode(bytes) {
  return bytes.replace(/[^\w./~:-]/g, (byte) => `%${hex(byte).toUpperCase()}`);
}

/** @typedef {Record<string, Bytes | number | boolean | null | undefined>} Query `true` is a parameter without a value. */

/**
 * @param {Query} query
 * @returns {string} the query with its question mark, or nothing
 */
export function encodeQuery(query) {
  const pairs = Object.entries(query)
    .filter(([, value]) => value !== false && value !== null && value !== undefined)
    .map(([name, value]) => (value === true ? name : `${name}=${encode(String(value))}`));
  return pairs.length > 0 ? `?${pairs.join('&')}` : '';
}

/**
 * @param {string} text a query without its question mark
 * @returns {Map<string, Bytes>}
 */
export function decodeQuery(text) {
  return new Map(text.split('&').filter(Boolean).map((pair) => {
    const [name = '', ...value] = fromText(pair).split('=');
    return [name, value.join('=').replace(/%([\da-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16)))];
  }));
}
