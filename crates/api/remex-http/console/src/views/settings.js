// The settings that the cluster stores, for all keys and for prefixes.

import { call, get } from '../api.js';
import { fromText } from '../bytes.js';
import { fill, h, set } from '../dom.js';
import { spellSetting } from '../format.js';
import { ask, field, inform, input, select } from '../forms.js';
import { redraw } from '../route.js';
import { isRoot, may } from '../session.js';
import { button, card, empty, heading, keyLink, loading, notice, prose, sentence, table, toast } from '../ui.js';

/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {SettingDefinition, Settings, Violations} from '../wire.js' */

/** @type {(value: string | number | null | undefined) => string | number | null | undefined} */
const spell = (value) => (typeof value === 'string' ? spellSetting(value) : value);

const SCHEMA = 'value-schema';
const FORMAT = 'value-format';
const LEADERS = 'preferred-leaders';

/** @type {(prefix: string) => Promise<string>} The list of settings lacks the text of a large schema. */
const readSchema = async (prefix) => (await call('GET', `/v1/settings/${SCHEMA}`, { query: { prefix: fromText(prefix) || null } })).value;

/**
 * @param {string} name
 * @param {string | number | null | undefined} value
 * @param {string} [prefix]
 * @returns {Child}
 */
function showSetting(name, value, prefix = '') {
  if (name === LEADERS) return value ?? 'none';
  if (name !== SCHEMA) return spell(value) ?? 'no limit';
  if (!value) return 'none';
  const show = async () => inform(SCHEMA, field('Value', set(control(name, await readSchema(prefix)), { readonly: true })));
  return button('Show schema', show, { class: 'small' });
}

/**
 * @param {string} name
 * @param {string | number | null} [value]
 * @returns {HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} the control for the value of a setting
 */
function control(name, value) {
  if (name === FORMAT) return select(['json', 'yaml', 'toml', 'by-extension', 'any'], String(value));
  if (name === SCHEMA) return h('textarea', { rows: 12, required: true, spellcheck: 'false', placeholder: '{"type": "object"}' }, value);
  if (name === LEADERS) return input({ value, required: true, placeholder: 'n1,n2' });
  return input({ value: spell(value), required: true, placeholder: '2h, 16MiB, 1000 or on' });
}

/** @typedef {{name: string, prefix: string, value: string}} Rule A format or a schema for the values with a prefix. */

/**
 * @param {Rule} rule
 * @param {string} [cursor]
 * @returns {Promise<Violations>}
 */
async function findViolations({ name, prefix, value }, cursor) {
  const query = { prefix: fromText(prefix) || null, dry_run: true, cursor };
  return (await call('PUT', `/v1/settings/${name}`, { query, body: value })).violations;
}

/**
 * @param {Rule} rule
 * @param {Violations} first
 * @returns {void}
 */
function showViolations(rule, first) {
  if (first.items.length === 0 && first.next === undefined) return void toast('No stored value violates the rule.');
  const list = h('div', { class: 'stack' });
  const draw = (/** @type {Violations} */ { items, next }) => {
    const rows = items.map((it) => [keyLink(fromText(it.key)), prose(sentence(it.detail))]);
    const checkMore = async () => {
      const page = await findViolations(rule, next);
      draw({ ...page, items: [...items, ...page.items] });
    };
    fill(list, rows.length > 0 ? table(['Key', 'Problem'], rows) : h('p', {}, 'No checked value violates the rule.'),
      next !== undefined && notice('warn', 'Not all keys are checked yet. ', button('Check more keys', checkMore, { class: 'small' })));
  };
  draw(first);
  inform('Values that violate the rule', h('p', {}, 'The rule applies only to new writes, so these values stay until you correct them.'), list);
}

/**
 * @param {string} name
 * @param {string} prefix
 * @param {string | null} value null restores the default
 * @returns {Promise<void>}
 */
async function store(name, prefix, value) {
  const query = { prefix: fromText(prefix) || null };
  const response = await call(value === null ? 'DELETE' : 'PUT', `/v1/settings/${name}`, { query, body: value ?? undefined });
  toast(`Changed ${name} on all nodes.`);
  redraw();
  if (value !== null && response.violations) showViolations({ name, prefix, value }, response.violations);
}

/**
 * @param {string} name
 * @returns {string}
 */
function caution(name) {
  return /^(history|audit)-(age|bytes|revisions)$/.test(name) ? ' A lower limit erases older entries permanently.' : '';
}

/**
 * @param {SettingDefinition} definition
 * @param {string} prefix
 * @param {string | number | undefined} value
 * @returns {Child}
 */
function actions({ name, description, default: standard }, prefix, value) {
  if (name.startsWith('audit-') ? !isRoot() : !may('admin', { prefix: fromText(prefix) })) return null;
  const title = prefix ? `${name} for ${prefix}` : name;
  const read = async () => (name === SCHEMA && value !== undefined ? readSchema(prefix) : value ?? standard);
  const edit = async () => {
    const text = control(name, await read());
    ask(`Change ${title}`, { body: [field('Value', text, description + caution(name))], label: 'Save', action: () => store(name, prefix, text.value) });
  };
  const reset = () => ask(`Reset ${title}?`, {
    body: [h('p', {}, prefix ? 'The value for a shorter prefix or for all keys then applies.' : `The default is ${showSetting(name, standard)}.`, caution(name))],
    label: 'Reset',
    tone: 'danger',
    action: () => store(name, prefix, null),
  });
  const check = async () => {
    const rule = { name, prefix, value: String(await read()) };
    showViolations(rule, await findViolations(rule));
  };
  return [
    value !== undefined && [FORMAT, SCHEMA].includes(name) && button('Check keys', check, { class: 'small', 'aria-label': `Check keys against ${title}` }),
    value !== undefined && (prefix !== '' || value !== standard) && button('Reset', reset, { class: 'small', 'aria-label': `Reset ${title}` }),
    button('Change', edit, { class: 'small', 'aria-label': `Change ${title}` }),
  ];
}

/**
 * @param {SettingDefinition[]} definitions
 * @returns {HTMLElement}
 */
function addForPrefix(definitions) {
  return button('Add', () => {
    const name = select(definitions.filter((it) => it.for_prefix).map((it) => it.name));
    const prefix = input({ required: true, class: 'key' });
    let value = control(name.value);
    const valueField = h('div', {}, field('Value', value, caution(name.value)));
    name.onchange = () => {
      value = control(name.value);
      fill(valueField, field('Value', value, caution(name.value)));
    };
    ask('Add a setting for a prefix', {
      body: [field('Prefix', prefix), field('Setting', name), valueField],
      label: 'Save',
      action: () => store(name.value, prefix.value, value.value),
    });
  }, { class: 'small' });
}

/** @type {View} */
export function settings(main, _params, signal) {
  fill(main, heading('Settings', 'A change applies to all nodes at once, without a restart'), loading(async () => {
    const { settings: values, prefixes, definitions } = /** @type {Settings} */ (await get('/v1/settings', { describe: true }, signal));
    const forPrefixes = Object.entries(prefixes).flatMap(([prefix, own]) => definitions.filter((it) => it.name in own).map((it) =>
      [h('span', { class: 'key' }, prefix), h('code', {}, it.name), h('strong', {}, showSetting(it.name, own[it.name], prefix)), actions(it, prefix, own[it.name])]));
    return [
      card('For all keys', table(['Setting', 'Value', 'Meaning', ''], definitions.map((it) => [
        h('code', { class: 'nowrap' }, it.name),
        h('strong', { class: it.name === LEADERS ? 'key' : 'nowrap' }, showSetting(it.name, values[it.name] ?? it.default)),
        h('span', { class: 'muted' }, prose(it.description)),
        actions(it, '', values[it.name]),
      ]))),
      card('For prefixes', forPrefixes.length > 0 ? table(['Prefix', 'Setting', 'Value', ''], forPrefixes)
        : empty('No prefix has its own settings', 'A prefix can have its own history, audit records, and rules for values.'),
      may('admin', { prefix: '' }) && addForPrefix(definitions)),
    ];
  }));
}
