// Edits the value of a key. The tab keeps the text until it is saved or discarded, also across a reload or a new login.

import { call, get, hasStatus } from '../api.js';
import { display, fromText, toText, toWire } from '../bytes.js';
import { showDifference } from '../difference.js';
import { fill, h, set } from '../dom.js';
import { ask, field, form, input, messageField, select } from '../forms.js';
import { go } from '../route.js';
import { session } from '../session.js';
import { button, loading, notice, prose, sentence, toast } from '../ui.js';
import { compact, indent, jsonError, showValue, valueOf } from '../value.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Comparison, Item, Listing} from '../wire.js' */

/**
 * @typedef {object} Draft
 * @property {string} name the key as the user has typed it
 * @property {string} text
 * @property {string} type
 * @property {string | undefined} user
 * @property {number} revision of the value on which the text is based, or 0 for a new key
 */

/** The pause in typing after which the editor asks the cluster about the text. */
const PREVIEW_DELAY_MS = 400;

/** @type {Map<string, string>} The drafts that exceed the storage of the tab. */
const largeDrafts = new Map();

/** @type {(key: Bytes) => string} */
const draftName = (key) => `remex.draft ${key}`;

/**
 * @param {Bytes} key
 * @returns {Draft | null} null also for the draft of another user
 */
function readDraft(key) {
  const draft = JSON.parse(largeDrafts.get(draftName(key)) ?? sessionStorage.getItem(draftName(key)) ?? 'null');
  return draft?.user && session.identity && draft.user !== session.identity.user ? null : draft;
}

/** @type {(key: Bytes) => boolean} */
export const hasDraft = (key) => readDraft(key) !== null;

/**
 * @param {Bytes} key
 * @param {Draft | null} draft
 * @returns {void}
 */
function storeDraft(key, draft) {
  largeDrafts.delete(draftName(key));
  sessionStorage.removeItem(draftName(key));
  try {
    if (draft) sessionStorage.setItem(draftName(key), JSON.stringify(draft));
  } catch {
    largeDrafts.set(draftName(key), JSON.stringify(draft));
  }
}

addEventListener('beforeunload', (event) => {
  if (largeDrafts.size > 0 || Object.keys(sessionStorage).some((it) => it.startsWith(draftName('')))) event.preventDefault();
});

/**
 * Returns whether a PUT can name the key.
 * @param {Bytes} key
 * @returns {boolean}
 */
export function isWritable(key) {
  return !/\p{Cc}|^$/u.test(toText(key) ?? '');
}

/** The path of the key in the parameter `name`. Browsers and proxies can change a key that is in the path. */
export const KEY_PATH = '/v1/kv/-';

/**
 * Reads a key through a listing, which accepts any bytes.
 * @param {Bytes} key
 * @param {AbortSignal} [signal]
 * @returns {Promise<Item | null>}
 */
export async function readKey(key, signal) {
  const page = /** @type {Listing} */ (await get('/v1/kv', { start: key, end: `${key}\0` }, signal));
  return page.items[0] ?? null;
}

/**
 * Shows a key after a write.
 * @param {Bytes} key
 * @param {string} message
 * @returns {void}
 */
export function announce(key, message) {
  toast(message);
  dispatchEvent(new Event('reread'));
  go('keys', { key });
}

/**
 * Shows the change of another client next to that of the user.
 * @param {Bytes} key
 * @param {number} base the revision from which both have started, or 0
 * @param {Item | null} theirs
 * @param {string} text
 * @returns {Child}
 */
function showConflict(key, base, theirs, text) {
  const differences = (/** @type {Comparison} */ { items }) =>
    (items.length > 0 ? items.map((it) => showDifference(it, base, { hasKey: false })) : h('p', { class: 'muted' }, 'No difference'));
  const side = (/** @type {string} */ title, /** @type {() => Promise<Child>} */ load) => h('div', { class: 'stack' }, h('h3', {}, title), loading(load));
  // Without the common revision, the values themselves are shown.
  const compare = (/** @type {() => Promise<Comparison>} */ request, /** @type {Child} */ value) =>
    (base ? request().then(differences, () => value) : Promise.resolve(value));
  return h('div', { class: 'columns' },
    side('Their change', async () => (theirs
      ? compare(() => get('/v1/diff', { key, from: base, to: theirs.revision, lines: true }), showValue(valueOf(theirs), key))
      : h('p', {}, 'The key was deleted.'))),
    side('Your change', () => compare(
      () => call('POST', '/v1/diff', { query: { lines: true }, json: { key: toWire(key), from: base, text } }), showValue({ kind: 'text', text }, key))));
}

/**
 * Finds out what saving would do. It ignores failures such as an outage, because saving reports them.
 * @param {Bytes} key
 * @param {{body: string, headers: Record<string, string>}} content
 * @param {string | undefined} lease
 * @returns {Promise<{refusal: string | null, difference: Child}>}
 */
async function preview(key, content, lease) {
  const checking = call('PUT', KEY_PATH, { ...content, query: { name: key, lease, dry_run: true } })
    .then(() => null, (error) => (hasStatus(error, 400) || hasStatus(error, 413) ? error.message : null));
  const show = (/** @type {Comparison} */ { items, from }) =>
    items.map((it) => [h('h3', {}, 'Difference from the stored value'), showDifference(it, from, { hasKey: false })]);
  const comparing = call('POST', '/v1/diff', { query: { lines: true }, json: { key: toWire(key), text: content.body } }).then(show, () => null);
  return { refusal: await checking, difference: await comparing };
}

/**
 * @param {{key: Bytes, item: Item | null, isNew: boolean}} target with `isNew`, the key is only a proposed beginning
 * @returns {HTMLElement}
 */
export function editor({ key, item, isNew }) {
  const value = item && valueOf(item);
  const stored = value && value.kind !== 'binary' ? value.text : '';
  // Compact JSON is edited with indentation, and stored compact again. A text area turns CRLF into LF.
  const isCompact = value?.kind === 'json' && compact(stored) === stored;
  const hasCrlf = stored.includes('\r\n') && !/(?<!\r)\n/.test(stored);
  const slot = isNew ? '' : key;
  const draft = readDraft(slot) ?? {
    name: toText(key) ?? '',
    text: isCompact ? indent(stored) : stored,
    type: value?.kind === 'text' ? 'Text' : 'JSON',
    user: session.identity?.user,
    revision: item?.revision ?? 0,
  };
  const [name, type] = [input({ value: draft.name, required: true, class: 'key' }), select(['JSON', 'Text'], draft.type)];
  const text = h('textarea', { spellcheck: 'false', autocapitalize: 'off', rows: 16, 'aria-describedby': 'validation' });
  text.value = draft.text;
  const [validation, conflict] = [h('p', { id: 'validation', role: 'status' }), h('div', { class: 'stack' })];

  const validate = () => {
    const error = type.value === 'JSON' ? jsonError(text.value) : null;
    const isShown = error !== null && text.value !== '';
    set(text, { 'aria-invalid': String(isShown) });
    fill(set(validation, { class: isShown ? 'invalid' : 'muted' }), isShown ? `Not valid JSON: ${error}` : !error && type.value === 'JSON' && 'Valid JSON');
    return error;
  };
  const targetKey = () => (isNew ? fromText(name.value) : key);
  const content = () => {
    const isJson = type.value === 'JSON';
    const body = isCompact && isJson ? compact(text.value) : hasCrlf ? text.value.replaceAll('\n', '\r\n') : text.value;
    return { body, headers: { 'Content-Type': isJson ? 'application/json' : 'application/octet-stream' } };
  };

  const change = h('div', { class: 'stack' });
  let previewTimer = 0;
  const showPreview = async () => {
    const timer = previewTimer;
    if (!text.isConnected || validate() !== null || !isWritable(targetKey())) return void fill(change);
    const { refusal, difference } = await preview(targetKey(), content(), item?.lease);
    // The user has typed again in the meantime.
    if (timer !== previewTimer) return;
    fill(change, difference);
    if (refusal === null) return;
    set(text, { 'aria-invalid': 'true' });
    fill(set(validation, { class: 'invalid' }), prose(sentence(refusal)));
  };
  const schedulePreview = () => {
    clearTimeout(previewTimer);
    previewTimer = setTimeout(showPreview, PREVIEW_DELAY_MS);
  };
  const remember = () => {
    storeDraft(slot, Object.assign(draft, { name: name.value, text: text.value, type: type.value }));
    validate();
    schedulePreview();
  };
  name.oninput = text.oninput = type.oninput = remember;
  validate();
  if (hasDraft(slot)) schedulePreview();

  const why = messageField();
  /** @type {(base: Item | null, revision: number) => Promise<void>} Writes unless the key has changed since the revision. */
  const save = async (base, revision) => {
    const target = targetKey();
    if (validate() !== null) throw new Error('the value is not valid JSON: correct it, or save it as text');
    if (!isWritable(target)) throw new Error('the console cannot write a key with this name');
    const { body, headers } = content();
    Object.assign(headers, revision ? { 'If-Match': `"${revision}"` } : { 'If-None-Match': '*' });
    const finish = (/** @type {{revision: number}} */ written) => {
      storeDraft(slot, null);
      announce(target, `Saved ${display(target)} as revision ${written.revision}.`);
    };
    try {
      finish(await call('PUT', KEY_PATH, { body, headers, query: { name: target, lease: base?.lease, ...why.query() } }));
    } catch (reason) {
      if (!hasStatus(reason, 412)) throw reason;
      const theirs = await readKey(target);
      // An earlier attempt without a response may have been applied.
      const current = theirs && valueOf(theirs);
      if (current && current.kind !== 'binary' && current.text === body) return finish(theirs);
      const title = revision ? `The key ${theirs ? 'has changed' : 'was deleted'} while you edited it.` : 'A key with this name exists.';
      const advice = theirs ? ' Add their change to it if you want to keep both.' : base?.lease && ' If you create the key again, it has no lease.';
      const message = notice('warn', h('strong', {}, title), ' Nothing was saved, and your text is still below.', advice);
      fill(conflict, set(message, { tabindex: -1, role: 'alert' }), showConflict(target, revision, theirs, body));
      const label = theirs ? 'Replace their value with my text' : 'Create the key again';
      fill(overwrite, button(label, () => save(theirs, theirs?.revision ?? 0), { class: 'danger' }));
      message.focus();
    }
  };

  const leave = () => {
    storeDraft(slot, null);
    go('keys', isNew ? { prefix: key } : { key });
  };
  const discard = () => (hasDraft(slot) ? ask('Discard your changes?', { body: [], label: 'Discard', tone: 'danger', action: leave }) : leave());
  const overwrite = h('span');
  const element = form({
    body: [
      conflict,
      !hasCrlf && stored.includes('\r') && notice('warn', 'This value has mixed line ends. Saving changes all of them to line feeds.'),
      h('div', { class: 'inline' }, isNew && field('Key', name), field('Type', type)),
      field('Value', text), validation, why.field,
    ],
    label: 'Save',
    others: [overwrite, button('Cancel', discard)],
    action: () => save(item, draft.revision),
  });
  // The difference is below the buttons, so that they do not move while the user aims at them.
  element.append(change);
  text.onkeydown = (event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) element.requestSubmit();
  };
  requestAnimationFrame(() => (isNew ? name : text).focus());
  return element;
}
