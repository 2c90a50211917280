// Fields, forms and dialogs.

import { fromText } from './bytes.js';
import { fill, h } from './dom.js';
import { button, problem, whileBusy } from './ui.js';

/** @import {Attributes, Child} from './dom.js' */

/**
 * @param {Attributes} [attributes]
 * @returns {HTMLInputElement} an input for text that a browser must not correct
 */
export function input(attributes = {}) {
  return h('input', { type: 'text', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...attributes });
}

/**
 * @param {string[]} options
 * @param {string} [selected]
 * @param {(value: string) => string} [label]
 * @returns {HTMLSelectElement}
 */
export function select(options, selected, label = String) {
  return h('select', {}, options.map((value) => h('option', { value, selected: value === selected }, label(value))));
}

/**
 * @param {Child} label
 * @param {HTMLElement} control
 * @param {Child} [help]
 * @returns {HTMLElement}
 */
export function field(label, control, help) {
  if (control.getAttribute('type') === 'checkbox') return h('label', { class: 'check' }, control, label);
  return h('div', { class: 'field' }, h('label', {}, h('span', {}, label), control), help && h('small', { class: 'muted' }, help));
}

/**
 * The reason for a change of keys. `query` returns it as the parameter of the write.
 * @returns {{field: HTMLElement, query: () => {message: string | null}}}
 */
export function messageField() {
  const text = input({ class: 'optional', placeholder: 'optional, shown in the history', maxlength: 1024 });
  return { field: field('Reason', text), query: () => ({ message: fromText(text.value) || null }) };
}

/**
 * A form that shows the error of its action and keeps the input.
 * @param {object} parts
 * @param {Child[]} parts.body
 * @param {string} parts.label of the button
 * @param {() => unknown} parts.action
 * @param {string} [parts.tone]
 * @param {Child} [parts.others] further buttons
 * @param {boolean} [parts.isInline]
 * @returns {HTMLFormElement}
 */
export function form({ body, label, action, tone = 'primary', others, isInline = false }) {
  const submit = h('button', { class: tone }, label);
  const error = h('div', { class: 'form-error' });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    fill(error);
    void whileBusy(submit, action, (reason) => fill(error, problem(reason)));
  };
  const actions = h('div', { class: 'actions' }, submit, others);
  return h('form', { class: isInline ? 'inline' : 'stack', onsubmit }, ...body, isInline ? [actions, error] : [error, actions]);
}

/**
 * Opens a dialog. It closes with the key Escape, and when the URL changes.
 * @param {string} title
 * @param {(close: () => void) => Child} content
 * @returns {HTMLDialogElement}
 */
export function dialog(title, content) {
  const onclose = () => {
    element.remove();
    // The action may have replaced the button that has opened the dialog.
    if (document.activeElement === document.body) document.querySelector('main')?.focus({ preventScroll: true });
  };
  const element = h('dialog', { 'aria-label': title, onclose });
  fill(element, h('h2', {}, title), content(() => element.close()));
  document.body.append(element);
  element.showModal();
  return element;
}

/**
 * Opens a dialog with a form, which closes once its action has succeeded.
 * @param {string} title
 * @param {{body: Child[], label: string, action: () => unknown, tone?: string}} parts
 * @returns {void}
 */
export function ask(title, parts) {
  dialog(title, (close) => {
    // Without a field to fill in, the focus begins on the harmless button.
    const hasField = parts.body.flat(2).some((it) => it instanceof Element && it.querySelector('input:not(.optional), select, textarea'));
    const others = button('Cancel', close, { autofocus: !hasField });
    return form({ ...parts, others, action: () => Promise.resolve(parts.action()).then(close) });
  });
}

/**
 * Opens a dialog that only shows something.
 * @param {string} title
 * @param {...Child} content
 * @returns {HTMLDialogElement}
 */
export function inform(title, ...content) {
  return dialog(title, (close) => h('div', { class: 'stack' }, ...content, h('div', { class: 'actions' }, button('Close', close))));
}
