// Creates elements. All text enters the page here, and only as text nodes.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: Event) => void)>} Attributes */

/** Control characters except line feed and tab, and the characters that are invisible or change the direction of text. */
const HIDDEN = /[^\P{Cc}\n\t]|[\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/gu;

/**
 * Replaces hidden characters with escapes, so that a text cannot look like another one.
 * @param {string} text
 * @returns {string}
 */
export function visible(text) {
  return text.replace(HIDDEN, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x80 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
  });
}

/**
 * Replaces the children of an element.
 * @template {Element} E
 * @param {E} element
 * @param {...Child} children
 * @returns {E}
 */
export function fill(element, ...children) {
  element.replaceChildren();
  return append(element, ...children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {...Child} children
 * @returns {E}
 */
export function append(element, ...children) {
  for (const child of children.flat(2)) {
    if (child instanceof Node) element.append(child);
    else if (child || child === 0) element.append(visible(String(child)));
  }
  return element;
}

/**
 * Replaces the children only if they differ, so that a live page keeps the focus and the selected text.
 * @param {Element} element
 * @param {...Child} children
 * @returns {void}
 */
export function refresh(element, ...children) {
  const next = append(/** @type {Element} */ (element.cloneNode()), ...children);
  if (!next.isEqualNode(element)) element.replaceChildren(...next.childNodes);
}

/**
 * Sets attributes. A function is a listener, such as `onclick`.
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 * @returns {E}
 */
export function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name.slice(2), value);
    else if (value === false || value === null || value === undefined) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : String(value));
  }
  return element;
}

/**
 * Creates an HTML element.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, attributes = {}, ...children) {
  return append(set(document.createElement(tag), attributes), ...children);
}

/**
 * Creates an SVG element.
 * @template {keyof SVGElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {SVGElementTagNameMap[T]}
 */
export function svg(tag, attributes = {}, ...children) {
  return append(set(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes), ...children);
}

const ICONS = {
  overview: 'M2 10h4l2-6 4 12 2-6h4',
  keys: 'M9.5 10.5a3.5 3.5 0 1 0-5 5 3.5 3.5 0 0 0 5-5L17 3M14 6l2.5 2.5',
  history: 'M3 10a7 7 0 1 0 2-5L3 7m0-4v4h4m3-1v4l3 2',
  kubernetes: 'm10 2.5 7 3.5v8l-7 3.5L3 14V6zM3 6l7 3.5L17 6m-7 3.5v8',
  live: 'M11 2 4 11h5l-1 7 8-10h-5z',
  members: 'M3 3h14v6H3zm0 8h14v6H3zm3-5h.01M6 14h.01',
  leases: 'M4 9h12v8H4zm3 0V6a3 3 0 0 1 6 0v3',
  users: 'M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17c0-7 12-7 12 0',
  audit: 'M4 2.5h12v15H4zM7 7h6m-6 3h6m-6 3h3',
  settings: 'M3 6h14M3 14h14M7 3.5v5m6 3v5',
  snapshot: 'M10 3v10M6 9l4 4 4-4M3 14v3h14v-3',
  theme: 'M16.5 12A7 7 0 0 1 8 3.5 7 7 0 1 0 16.5 12',
  menu: 'M3 5h14M3 10h14M3 15h14',
  chevron: 'm8 5 5 5-5 5',
  folder: 'M2.5 4.5h5l2 2h8v9h-15z',
  file: 'M5 3h7l3 3v11H5z',
  check: 'm4 10.5 4 4L16 6',
  alert: 'M10 3 2 17h16zm0 5v4m0 2.5h.01',
};

/** @typedef {keyof typeof ICONS} Icon */

/**
 * @param {Icon} name
 * @returns {SVGElement}
 */
export function icon(name) {
  return svg('svg', { class: 'icon', viewBox: '0 0 20 20', 'aria-hidden': 'true' }, svg('path', { d: ICONS[name] }));
}
