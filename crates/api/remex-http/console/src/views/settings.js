// The settings that the cluster stores, for all keys and for prefixes.

import { call, get } from '../api.js';
import { fromText } from '../bytes.js';
import { fill, h } from '../dom.js';
import { spellSetting } from '../format.js';
import { ask, field, input, select } from '../forms.js';
import { redraw } from '../route.js';
import { isRoot, may } from '../session.js';
import { button, card, empty, heading, loading, prose, table, toast } from '../ui.js';

/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {SettingDefinition, Settings} from '../wire.js' */

/** @type {(value: string | number | null | undefined) => string | number | null | undefined} */
const spell = (value) => (typeof value === 'string' ? spellSetting(value) : value);

/**
 * @param {string} name
 * @param {string} prefix
 * @param {string | null} value null restores the default
 * @returns {Promise<void>}
 */
async function store(name, prefix, value) {
  await call(value === null ? 'DELETE' : 'PUT', `/v1/settings/${name}`, { query: { prefix: fromText(prefix) || null }, body: value ?? undefined });
  toast(`Changed ${name} on all nodes.`);
  redraw();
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
  const edit = () => {
    const text = input({ value: spell(value ?? standard), required: true });
    ask(`Change ${title}`, { body: [field('Value', text, description + caution(name))], label: 'Save', action: () => store(name, prefix, text.value) });
  };
  const reset = () => ask(`Reset ${title}?`, {
    body: [h('p', {}, prefix ? 'The value for all keys then applies.' : `The default is ${spell(standard) ?? 'no limit'}.`, caution(name))],
    label: 'Reset',
    tone: 'danger',
    action: () => store(name, prefix, null),
  });
  return [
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
    const [prefix, value] = [input({ required: true, class: 'key' }), input({ required: true, placeholder: '2h, 16MiB, 1000 or on' })];
    ask('Add a setting for a prefix', {
      body: [field('Prefix', prefix), field('Setting', name), field('Value', value, 'A lower limit erases older history permanently.')],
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
      [h('span', { class: 'key' }, prefix), h('code', {}, it.name), h('strong', {}, spell(own[it.name])), actions(it, prefix, own[it.name])]));
    return [
      card('For all keys', table(['Setting', 'Value', 'Meaning', ''], definitions.map((it) => [
        h('code', { class: 'nowrap' }, it.name),
        h('strong', { class: 'nowrap' }, spell(values[it.name] ?? it.default) ?? 'no limit'),
        h('span', { class: 'muted' }, prose(it.description)),
        actions(it, '', values[it.name]),
      ]))),
      card('For prefixes', forPrefixes.length > 0 ? table(['Prefix', 'Setting', 'Value', ''], forPrefixes)
        : empty('No prefix has its own settings', 'A prefix can have a longer or shorter history, or its own audit records.'),
      may('admin', { prefix: '' }) && addForPrefix(definitions)),
    ];
  }));
}
