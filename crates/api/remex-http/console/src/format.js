// Numbers, sizes and times for people, and words for a shell.

import { h } from './dom.js';

const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/**
 * @param {number} number
 * @param {string} [noun] in the singular
 * @returns {string} such as `1,200 keys`
 */
export function count(number, noun) {
  return WHOLE.format(number) + (noun ? ` ${noun}${number === 1 ? '' : 's'}` : '');
}

/**
 * @param {number} number
 * @returns {string} at most three digits, such as `21.5K`
 */
export function short(number) {
  return SHORT.format(Math.round(number * 100) / 100);
}

/**
 * @param {number} bytes
 * @returns {string}
 */
export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  return `${Number((bytes / 1024 ** power).toFixed(1))}\u00a0${units[power]}`;
}

/**
 * @param {number} ms
 * @returns {string} the time in its largest unit
 */
export function duration(ms) {
  /** @type {[number, string][]} */
  const units = [[86_400_000, 'd'], [3_600_000, 'h'], [60_000, 'min'], [1000, 's']];
  const [unitMs, unit] = units.find(([length]) => ms >= 2 * length) ?? [1000, 's'];
  return `${Math.round(ms / unitMs)}\u00a0${unit}`;
}

/**
 * @param {number} ms
 * @returns {[string, string]} a number of about three digits, and its unit
 */
export function latency(ms) {
  return Math.round(ms) < 1000 ? [short(ms), 'ms'] : [short(ms / 1000), 's'];
}

/**
 * Rewrites a time or a size exactly, in a form that the node accepts too: `2160h` as `90 days`, and `1536KiB` as `1.5 MiB`.
 * @param {string} text
 * @returns {string} any other text unchanged
 */
export function spellSetting(text) {
  const [, digits, prefix = ''] = text.match(/^(\d+)([KMG])iB$/) ?? [];
  const larger = Number(digits) / 1024;
  if (digits) return larger > 1 && larger % 0.25 === 0 ? `${larger} ${'MGT'['KMG'.indexOf(prefix)]}iB` : `${digits} ${prefix}iB`;
  if (!/^(\d+(ms|[smhd]))+$/.test(text)) return text;
  /** @type {[string, string, number][]} */
  const units = [['d', 'day', 86_400_000], ['h', 'hour', 3_600_000], ['m', 'minute', 60_000], ['s', 'second', 1000], ['ms', 'millisecond', 1]];
  let ms = units.reduce((sum, [unit, , unitMs]) => sum + unitMs * Number(text.match(`(\\d+)${unit}(?!s)`)?.[1] ?? 0), 0);
  return units.flatMap(([, name, unitMs]) => {
    const number = Math.floor(ms / unitMs);
    ms %= unitMs;
    return number > 0 ? `${number} ${name}${number === 1 ? '' : 's'}` : [];
  }).join(' ') || text;
}

/**
 * @param {Date} date
 * @returns {string} such as `2026-12-24 18:00:00`, in the zone of the browser
 */
export function localTime(date) {
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace('T', ' ');
}

/**
 * Shows a time in the zone of the browser, with its date unless that is today.
 * @param {string | number | null | undefined} when
 * @returns {HTMLElement}
 */
export function time(when) {
  const date = new Date(when ?? NaN);
  if (Number.isNaN(date.getTime())) return h('span', { class: 'muted' }, 'time unknown');
  const isToday = date.toDateString() === new Date().toDateString();
  const text = localTime(date).slice(isToday ? 11 : 0);
  return h('time', { datetime: date.toISOString(), title: date.toISOString() }, text);
}

/**
 * @param {string} text
 * @param {number} length
 * @returns {string} a copy of at most this length, which does not keep the whole text in memory
 */
export function clip(text, length) {
  return text.length <= length ? text : `${[...text.slice(0, length - 1)].join('')}…`;
}

/**
 * Quotes a word for a POSIX shell.
 * @param {string} word
 * @returns {string}
 */
export function quote(word) {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * Quotes the name of a user or role if a page would hide some of its spaces, so that it cannot look like another name.
 * @param {string} name
 * @returns {string}
 */
export function accountName(name) {
  const isAmbiguous = /^["\s]|\s\s|\s$/.test(name);
  // Browsers collapse ordinary spaces, also in a list of options.
  return isAmbiguous ? JSON.stringify(name).replaceAll(' ', '\u00a0') : name;
}
