// The tree of keys. A folder reads one page when it opens, so its size does not matter.

import { getPage } from '../api.js';
import { display, fromWire } from '../bytes.js';
import { append, fill, h, icon, set, visible } from '../dom.js';
import { link } from '../route.js';
import { readable } from '../session.js';
import { button, loading, pager } from '../ui.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Subject} from '../session.js' */
/** @import {Listing} from '../wire.js' */

const PAGE = 100;

/** The open folders, which stay open when the tree is read again. */
const opened = new Set(/** @type {Bytes[]} */ ([]));

/**
 * @param {Subject} subject
 * @returns {Bytes}
 */
export function nameOf(subject) {
  return 'key' in subject ? subject.key : subject.prefix;
}

/**
 * Reads a page of the keys and folders in a folder, in order.
 * @param {Bytes} prefix
 * @param {string | null} cursor
 * @param {AbortSignal} signal
 * @returns {Promise<{entries: Subject[], next: string | null}>}
 */
export async function readFolder(prefix, cursor, signal) {
  const query = { prefix, delimiter: '/', keys: true, count: 'false', limit: PAGE, cursor };
  const page = /** @type {Listing} */ (await getPage('/v1/kv', query, signal));
  const entries = [
    ...(page.prefixes ?? []).map((it) => ({ prefix: fromWire(it) })),
    ...page.items.map((it) => ({ key: fromWire(it.key) })),
  ];
  return { entries: entries.sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1)), next: page.next };
}

/**
 * Moves through the tree with the arrow keys.
 * @param {HTMLElement} root
 * @param {KeyboardEvent} event
 * @returns {void}
 */
function move(root, event) {
  const links = [...root.querySelectorAll('a')];
  const item = /** @type {Element} */ (event.target).closest('li');
  const index = links.findIndex((it) => it.closest('li') === item);
  const toggle = item?.querySelector(':scope > .entry > button');
  if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
    links[index + (event.key === 'ArrowDown' ? 1 : -1)]?.focus();
  } else if (event.key === 'ArrowRight' || event.key === 'ArrowLeft') {
    if (toggle instanceof HTMLElement && toggle.ariaExpanded === String(event.key === 'ArrowLeft')) toggle.click();
    else if (event.key === 'ArrowLeft') item?.parentElement?.closest('li')?.querySelector('a')?.focus();
  } else {
    return;
  }
  event.preventDefault();
}

/**
 * @param {AbortSignal} signal
 * @returns {{element: HTMLElement, select: (subject: Subject | null) => void, reload: () => void}}
 */
export function tree(signal) {
  const element = h('nav', { class: 'tree', 'aria-label': 'Keys' });
  element.onkeydown = (event) => move(element, event);
  /** @type {Subject | null} */
  let selected = null;
  /** @type {WeakMap<Element, () => void>} Updates an entry after the selection has changed. */
  const updates = new WeakMap();

  /** @type {(label: HTMLElement) => void} Scrolls only the tree, not the page. */
  const scrollTo = (label) => {
    const top = label.getBoundingClientRect().top - element.getBoundingClientRect().top;
    if (top < 0 || top > element.clientHeight - label.offsetHeight) element.scrollTop += top - element.clientHeight / 3;
  };

  /** @type {(subject: Subject, parent: Bytes, isAlone: boolean) => HTMLElement} */
  const entry = (subject, parent, isAlone) => {
    const [name, href] = [nameOf(subject), link('keys', subject)];
    const label = h('a', { href, class: 'key', title: visible(display(name)) }, 'key' in subject && icon('file'), display(name.slice(parent.length)) || '(no name)');
    const [item, children] = [h('li'), h('div')];
    const open = (/** @type {boolean} */ isOpen) => {
      if (isOpen) opened.add(name);
      else opened.delete(name);
      if (toggle.ariaExpanded !== String(isOpen)) fill(children, isOpen && folder(name));
      set(toggle, { 'aria-expanded': String(isOpen) });
    };
    const toggle = button(icon('chevron'), () => open(toggle.ariaExpanded !== 'true'),
      { class: 'plain', 'aria-label': `Folder ${display(name)}`, 'aria-expanded': 'false', tabindex: -1 });
    const update = () => {
      const isSelected = selected !== null && link('keys', selected) === href;
      set(label, { 'aria-current': isSelected && 'true' });
      if (isSelected) requestAnimationFrame(() => scrollTo(label));
      if ('prefix' in subject && selected && nameOf(selected).startsWith(name)) open(true);
    };
    updates.set(item, update);
    if ('prefix' in subject && (isAlone || opened.has(name))) open(true);
    update();
    return append(item, h('div', { class: 'entry' }, 'prefix' in subject && toggle, label), children);
  };

  /** @type {(prefix: Bytes) => HTMLElement} */
  const folder = (prefix) => loading(async () => {
    const list = h('ul');
    const more = await pager('Show more', async (cursor) => {
      const { entries, next } = await readFolder(prefix, cursor, signal);
      // A single folder at the top opens by itself, such as the `/` of Kubernetes.
      append(list, entries.map((it) => entry(it, prefix, prefix.length <= 1 && entries.length === 1)));
      return next;
    });
    return list.hasChildNodes() ? [list, more] : h('p', { class: 'muted' }, 'No keys');
  });

  const reload = () => {
    const roots = readable();
    const isEverything = roots.some((it) => 'prefix' in it && it.prefix === '');
    fill(element, isEverything ? folder('') : h('ul', {}, roots.map((it) => entry(it, '', roots.length === 1))));
  };
  reload();
  return {
    element,
    reload,
    select(subject) {
      selected = subject;
      element.querySelectorAll('li').forEach((it) => updates.get(it)?.());
    },
  };
}
