// The parts that many pages share: cards, tables, messages, and buttons that wait for a request.

import { ApiError } from './api.js';
import { display } from './bytes.js';
import { append, fill, h, icon, visible } from './dom.js';
import { accountName } from './format.js';
import { link } from './route.js';

/** @import {Bytes} from './bytes.js' */
/** @import {Attributes, Child} from './dom.js' */

export const toasts = h('div', { class: 'toasts', role: 'status' });

/**
 * @param {string} text
 * @returns {string} the text with a period, and with a capital letter unless it may begin with a name
 */
export function sentence(text) {
  const start = /^(the|this|an?|no|all|only|revision|earlier|older) /.test(text) ? text.charAt(0).toUpperCase() : text.charAt(0);
  return start + text.slice(1) + (/[.!?]$/.test(text) ? '' : '.');
}

/**
 * Shows a message of the node, which quotes names with backticks, and doubles a backtick in a name.
 * @param {string} text
 * @returns {HTMLElement}
 */
export function prose(text) {
  const isUnbalanced = text.split('`').length % 2 === 0;
  if (isUnbalanced) return h('span', {}, text);
  const parts = text.split(/`((?:[^`]|``)*)`/);
  return h('span', {}, parts.map((part, index) => (index % 2 ? h('code', { class: 'quoted' }, part.replaceAll('``', '`')) : part)));
}

/**
 * Shows the notice of a node. Later toasts do not replace it.
 * @param {string} text
 * @returns {void}
 */
export function announce(text) {
  const element = notice('info', `Note: ${text}.`);
  fill(toasts, element);
  setTimeout(() => element.remove(), 15_000);
}

/**
 * Shows a message for a few seconds.
 * @param {Child} content
 * @param {'good' | 'bad'} [tone]
 * @returns {void}
 */
export function toast(content, tone = 'good') {
  const element = h('div', { class: `toast ${tone}` }, icon(tone === 'good' ? 'check' : 'alert'), h('div', {}, content));
  fill(toasts, ...toasts.querySelectorAll('.notice'), element);
  setTimeout(() => element.remove(), tone === 'good' ? 6000 : 15_000);
}

/**
 * @param {string} title
 * @param {Child} subtitle
 * @param {...Child} actions
 * @returns {HTMLElement}
 */
export function heading(title, subtitle, ...actions) {
  return h('div', { class: 'heading' },
    h('div', {}, h('h1', {}, title), h('p', { class: 'muted' }, subtitle)), h('div', { class: 'actions' }, ...actions));
}

/**
 * @param {Child} title
 * @param {Child} body
 * @param {...Child} actions
 * @returns {HTMLElement}
 */
export function card(title, body, ...actions) {
  return h('section', { class: 'card' },
    h('div', { class: 'card-head' }, h('h2', {}, title), h('div', { class: 'actions' }, ...actions)), body);
}

/**
 * Shows the name of a user or role in a table, where a long one must leave space for the other columns.
 * @param {string} name
 * @returns {HTMLElement}
 */
export function account(name) {
  return h('span', { class: 'account block' }, accountName(name));
}

/**
 * @param {Child} text
 * @param {string} [tone]
 * @returns {HTMLElement}
 */
export function badge(text, tone = '') {
  return h('span', { class: `badge ${tone}` }, text);
}

/**
 * @param {string} tone
 * @param {...Child} content
 * @returns {HTMLElement}
 */
export function notice(tone, ...content) {
  return h('div', { class: `notice ${tone}` }, tone !== 'info' && icon(tone === 'good' ? 'check' : 'alert'), h('div', {}, ...content));
}

/**
 * @param {string} title
 * @param {...Child} content
 * @returns {HTMLElement}
 */
export function empty(title, ...content) {
  return h('div', { class: 'empty' }, h('strong', {}, title), ...content);
}

/**
 * @param {unknown} error
 * @returns {Child[]} what has failed, and what to do
 */
function explain(error) {
  if (!(error instanceof ApiError)) return [h('p', {}, sentence(error instanceof Error ? error.message : String(error)))];
  return [
    h('p', {}, h('strong', {}, prose(sentence(error.message)))),
    error.mayBeApplied && h('p', {}, 'The change may have been applied. Check before you repeat it.'),
    error.hint && h('p', {}, prose(`Hint: ${error.hint}`)),
  ];
}

/**
 * @param {unknown} error
 * @returns {HTMLElement}
 */
export function problem(error) {
  const element = notice('bad', ...explain(error));
  element.role = 'alert';
  element.classList.toggle('outage', error instanceof ApiError && [0, 503].includes(error.status) && !error.mayBeApplied);
  return element;
}

/**
 * @param {unknown} error
 * @returns {boolean} whether the user has left the page that sent the request
 */
function isAborted(error) {
  return error instanceof DOMException && error.name === 'AbortError';
}

/**
 * Runs a task while its button is busy. The button keeps the focus, and ignores further clicks.
 * @param {HTMLElement} element
 * @param {() => unknown} task
 * @param {(error: unknown) => void} fail
 * @returns {Promise<void>}
 */
export async function whileBusy(element, task, fail) {
  if (element.ariaBusy) return;
  element.ariaBusy = 'true';
  try {
    await task();
  } catch (error) {
    if (!isAborted(error)) fail(error);
  } finally {
    element.ariaBusy = null;
  }
}

/**
 * @param {Child} label
 * @param {() => unknown} action may return a promise; its error is shown
 * @param {Attributes} [attributes]
 * @returns {HTMLButtonElement}
 */
export function button(label, action, attributes = {}) {
  const element = h('button', { type: 'button', ...attributes }, label);
  element.onclick = () => whileBusy(element, action, (error) => toast(h('div', {}, ...explain(error)), 'bad'));
  return element;
}

/**
 * Returns an element that shows the result of a request, or its error with a button to retry.
 * @param {() => Promise<Child>} load
 * @returns {HTMLElement}
 */
export function loading(load) {
  const element = h('div', { class: 'stack' });
  const run = () => {
    fill(element, h('p', { class: 'loading' }, 'Loading…'));
    load().then((content) => fill(element, content), (error) => {
      if (!isAborted(error)) fill(element, problem(error), h('div', {}, button('Try again', run)));
    });
  };
  run();
  return element;
}

/**
 * Shows something that may have masked values, with a button that reads them. The URL does not keep this choice, so a
 * shared link reveals nothing.
 * @template T
 * @param {T} item
 * @param {boolean | undefined} isMasked
 * @param {() => Promise<T | undefined>} readUnmasked
 * @param {(item: T, toggle: HTMLElement | null) => HTMLElement} show
 * @returns {HTMLElement}
 */
export function withSecrets(item, isMasked, readUnmasked, show) {
  if (!isMasked) return show(item, null);
  const element = h('div');
  let shown = item;
  const toggle = button('Show secrets', async () => {
    shown = (shown === item && await readUnmasked()) || item;
    fill(element, show(shown, fill(toggle, shown === item ? 'Show secrets' : 'Hide secrets')));
    toggle.focus();
  }, { class: 'small' });
  return fill(element, show(item, toggle));
}

/**
 * Shows a name on one line. A long name loses its beginning, because neighbors differ at their ends.
 * @param {string} name
 * @param {string} href
 * @returns {HTMLElement}
 */
export function nameLink(name, href) {
  return h('a', { class: 'key one-line', href, title: visible(name) }, h('bdi', { dir: 'ltr' }, name));
}

/** @type {(key: Bytes) => HTMLElement} */
export const keyLink = (key) => nameLink(display(key), link('keys', { key }));

/**
 * Returns the long part of a dialog, which scrolls while the buttons stay visible.
 * @param {string} label
 * @param {...Child} content
 * @returns {HTMLElement}
 */
export function scrolling(label, ...content) {
  return h('div', { class: 'stack scroll', tabindex: 0, role: 'group', 'aria-label': label }, ...content);
}

/**
 * Loads the first page, and returns a button for the others, which disappears after the last.
 * @param {string} label
 * @param {(cursor: string | null) => Promise<string | null>} addPage returns the next cursor
 * @returns {Promise<HTMLElement | null>}
 */
export async function pager(label, addPage) {
  let cursor = await addPage(null);
  const more = button(label, async () => {
    cursor = await addPage(cursor);
    if (cursor === null) more.remove();
  }, { class: 'more' });
  return cursor === null ? null : more;
}

/**
 * A table whose rows become cards on a narrow screen. A column without a name has the actions.
 * @param {string[]} columns
 * @param {Child[][]} [rows]
 * @returns {HTMLTableElement}
 */
export function table(columns, rows = []) {
  const head = columns.map((name) => h('th', { scope: 'col' }, name || h('span', { class: 'hidden' }, 'Actions')));
  const element = h('table', {}, h('thead', {}, h('tr', {}, head)));
  append(element.createTBody(), rows.map((cells) => row(columns, cells)));
  return element;
}

/**
 * @param {string[]} columns
 * @param {Child[]} cells
 * @returns {HTMLTableRowElement}
 */
export function row(columns, cells) {
  return h('tr', {}, cells.map((cell, index) =>
    h('td', { 'data-label': columns[index] }, h('div', { class: !columns[index] && 'actions' }, cell))));
}

/**
 * Scrolls up to an element whose beginning is above the screen.
 * @param {HTMLElement} element
 * @returns {void}
 */
export function reveal(element) {
  if (element.getBoundingClientRect().top < 0) element.scrollIntoView();
}

/**
 * @param {string} text
 * @returns {Promise<void>}
 */
export async function copy(text) {
  if (isSecureContext) {
    await navigator.clipboard.writeText(text);
  } else {
    // Over plain HTTP, a page can only fill the clipboard in the event `copy`.
    document.addEventListener('copy', (event) => {
      event.clipboardData?.setData('text/plain', text);
      event.preventDefault();
    }, { once: true });
    document.execCommand('copy');
  }
}

/**
 * Shows a command or a secret with a button that copies it.
 * @param {string} text
 * @returns {HTMLElement}
 */
export function command(text) {
  const code = h('code', {}, text);
  // The clipboard gets what the user sees, never a hidden control character.
  const copier = button('Copy', () => copy(code.textContent ?? '').then(() => toast('Copied.')), { class: 'small' });
  return h('div', { class: 'command' }, code, copier);
}

/**
 * @param {Blob} blob
 * @param {string} name
 * @returns {void}
 */
export function saveFile(blob, name) {
  const href = URL.createObjectURL(blob);
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
