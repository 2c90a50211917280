// One key: its value and metadata, with the actions on it.

import { call, get } from '../api.js';
import { display, encode, toText } from '../bytes.js';
import { fill, h } from '../dom.js';
import { time } from '../format.js';
import { ask, messageField } from '../forms.js';
import { link } from '../route.js';
import { may } from '../session.js';
import { button, card, copy, empty, loading, notice, saveFile, toast, withSecrets } from '../ui.js';
import { bytesOf, describe, kubernetesKind, showText, showValue, valueOf } from '../value.js';
import { announce, editor, hasDraft, isWritable, KEY_PATH, readKey } from './editor.js';
import { transferButton } from './transfer.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Value} from '../value.js' */
/** @import {Item, KubeObject} from '../wire.js' */

/**
 * Returns a key or a prefix with a link for each of its folders.
 * @param {Bytes} path
 * @returns {HTMLElement}
 */
export function breadcrumbs(path) {
  const parts = path.match(/[^/]*\/|[^/]+/g) ?? [];
  const all = path ? h('a', { href: link('keys') }, 'All keys') : 'All keys';
  return h('span', { class: 'breadcrumbs' }, all, path && h('span', { class: 'key' }, parts.map((part, index) =>
    (index === parts.length - 1 ? display(part) : [h('a', { href: link('keys', { prefix: parts.slice(0, index + 1).join('') }) }, display(part)), h('wbr')]))));
}

/**
 * @param {Bytes} key
 * @param {Item} item
 * @returns {void}
 */
function askToDelete(key, item) {
  const why = messageField();
  ask('Delete this key?', {
    body: [h('p', { class: 'key' }, display(key)), h('p', { class: 'muted' }, 'You can restore it from its history, as long as that is kept.'), why.field],
    label: 'Delete',
    tone: 'danger',
    async action() {
      await call('DELETE', KEY_PATH, { query: { name: key, ...why.query() }, headers: { 'If-Match': `"${item.revision}"` } });
      announce(key, `Deleted ${display(key)}.`);
    },
  });
}

/**
 * @param {Item} item
 * @returns {HTMLElement}
 */
function showMetadata({ revision, create_revision: created, version, time: changed, lease }) {
  /** @type {[string, Child][]} */
  const facts = [['Changed', time(changed)], ['Revision', revision], ['Created at revision', created], ['Version', version]];
  if (lease) facts.push(['Lease', h('a', { class: 'key', href: link('leases', { lease }) }, lease)]);
  return h('dl', { class: 'facts' }, facts.map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))));
}

/**
 * Shows an object of Kubernetes as YAML, and any other value as it is stored.
 * @param {Bytes} key
 * @param {Value} value
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
async function showContent(key, value, signal) {
  const frame = (/** @type {Child} */ content, /** @type {Child} */ actions) =>
    h('div', { class: 'stack' }, h('div', { class: 'heading' }, h('div', { class: 'actions' }, describe(value)), h('div', { class: 'actions' }, actions)), content);
  const copier = (/** @type {string} */ text) => button('Copy the text', () => copy(text).then(() => toast('Copied.')), { class: 'small' });
  const read = async (/** @type {boolean} */ showsSecrets) =>
    /** @type {{items: KubeObject[]}} */ (await get('/v1/kube/objects', { key, show_secrets: showsSecrets }, signal)).items[0];
  const object = kubernetesKind(value) && await read(false);
  if (!object) return frame(showValue(value, key), value.kind !== 'binary' && copier(value.text));
  return withSecrets(object, object.masked, () => read(true), ({ yaml }, toggle) => frame(showText(yaml, 'yaml'), [toggle, copier(yaml)]));
}

/**
 * @param {Bytes} key
 * @param {boolean} isEditing
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function showKey(key, isEditing, signal) {
  const actions = h('span', { class: 'actions' });
  const mayWrite = may('write', { key }) && isWritable(key);
  const editLink = (/** @type {string} */ label) => h('a', { class: 'button primary', href: link('keys', { key, edit: true }) }, label);
  return card(breadcrumbs(key), loading(async () => {
    const item = await readKey(key, signal);
    const value = item && valueOf(item);
    if (isEditing && mayWrite && value?.kind !== 'binary') return editor({ key, item, isNew: false });
    const draft = hasDraft(key) && notice('warn', 'You have unsaved changes. ', h('a', { href: link('keys', { key, edit: true }) }, 'Continue editing'));
    fill(actions, h('a', { class: 'button', href: link('history', { key }) }, 'History'));
    if (!item || !value) return [draft, empty('This key does not exist', 'If it was deleted, its history can restore it.', mayWrite && editLink('Create it'))];

    const fileName = (toText(key) ?? encode(key)).split('/').findLast(Boolean) ?? 'value';
    actions.append(...[
      button('Download', () => saveFile(new Blob([bytesOf(value)], { type: 'application/octet-stream' }), fileName)),
      transferButton({ key }),
      mayWrite && button('Delete', () => askToDelete(key, item)),
      mayWrite && value.kind !== 'binary' && editLink('Edit'),
    ].filter((it) => it !== false));
    return [
      draft,
      await showContent(key, value, signal),
      showMetadata(item),
      !isWritable(key) && h('p', { class: 'muted' }, 'The console cannot edit a key with this name. Use an etcd client, or revert it in its history.'),
    ];
  }), actions);
}
