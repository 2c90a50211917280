// The browser for keys: the tree on one side, and a folder, a search or a key on the other.

import { ENDPOINT, get, getPage, relay } from '../api.js';
import { display, fromText, fromWire, toText, toWire } from '../bytes.js';
import { append, fill, h, icon } from '../dom.js';
import { count, quote, time } from '../format.js';
import { field, form, input } from '../forms.js';
import { go, link, subjectOf } from '../route.js';
import { may, permitted } from '../session.js';
import { badge, card, command, empty, heading, loading, nameLink, pager, reveal, row, table } from '../ui.js';
import { preview } from '../value.js';
import { editor } from './editor.js';
import { breadcrumbs, showKey } from './key.js';
import { showSizes } from './sizes.js';
import { transferButton } from './transfer.js';
import { nameOf, readFolder, tree } from './tree.js';

/** @import {Bytes, Query} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Params, View} from '../route.js' */
/** @import {Subject} from '../session.js' */
/** @import {Item, Listing} from '../wire.js' */

const PAGE = 50;
const COLUMNS = ['Key', 'Value', 'Changed'];

/** @type {ReturnType<typeof createBrowser> | null} The parts that stay while the user moves between keys. */
let browser = null;

/** @returns {{element: HTMLElement, detail: HTMLElement, search: HTMLElement, keys: ReturnType<typeof tree>, end: () => void}} */
function createBrowser() {
  const life = new AbortController();
  const [keys, detail, search] = [tree(life.signal), h('div', { class: 'detail compact' }), h('div')];
  addEventListener('reread', keys.reload, { signal: life.signal });
  const element = h('div', { class: 'browser' }, h('div', { class: 'card stack' }, search, keys.element), detail);
  return { element, detail, search, keys, end: () => life.abort() };
}

/** @type {View} */
export function keys(main, params, signal) {
  if (!browser?.element.isConnected) {
    browser?.end();
    browser = createBrowser();
    fill(main, heading('Keys', 'Browse, search and edit the data'), browser.element);
  }
  const subject = subjectOf(params);
  const prefix = params.get('prefix') ?? '';
  browser.keys.select(subject);
  browser.element.classList.toggle('has-detail', params.size > 0);
  if (!browser.search.contains(document.activeElement)) fill(browser.search, searchForm(params));
  fill(browser.detail,
    params.has('new') ? card('New key', editor({ key: prefix, item: null, isNew: true }))
      : params.get('q') ? showSearch(params, signal)
        : subject && 'key' in subject ? showKey(subject.key, params.has('edit'), signal)
          : params.has('sizes') ? showSizes(prefix, signal)
            : showFolder(prefix, signal));
  if (params.size > 0) reveal(browser.detail);
}

/**
 * @param {Params} params
 * @returns {HTMLElement}
 */
function searchForm(params) {
  const text = input({ type: 'search', value: toText(params.get('q') ?? ''), placeholder: 'Search', 'aria-label': 'Search text' });
  const values = input({ type: 'checkbox', checked: params.has('values') || !params.has('q') });
  const prefix = params.get('prefix') || null;
  return form({
    body: [text],
    label: 'Search',
    tone: '',
    isInline: true,
    others: field('Also in values', values),
    action: () => go('keys', text.value ? { prefix, q: fromText(text.value), values: values.checked } : { prefix }),
  });
}

/**
 * @param {Item} item
 * @param {Bytes} searched
 * @returns {Child}
 */
function showPreview(item, searched) {
  // This is the key that a follower keeps with `--report`. The column is too narrow for its JSON.
  if (item.lease && item.json && !searched && Object.keys(item.value ?? {}).join() === 'revision,error,host,target') {
    const { revision, error } = /** @type {{revision: number | null, error: string | null}} */ (item.value);
    return error === null ? badge(`has ${revision}`, 'good') : badge(`failing, has ${revision ?? '?'}`, 'bad');
  }
  const match = item.object?.match;
  return match ? [match.before.trimStart().replace(/^.+(.{14})$/su, '…$1'), h('mark', {}, match.text), match.after] : preview(item, toText(searched) ?? '');
}

/**
 * Reads a page of a range that the user may read. Without a search, a range that is a whole prefix has folders.
 * @param {Bytes} prefix of the listing
 * @param {{start: Bytes, end: Bytes | null}} range
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Pick<Listing, 'items' | 'prefixes' | 'next'>>}
 */
async function readRange(prefix, range, query, signal) {
  const read = (/** @type {Query} */ part) =>
    /** @type {Promise<Listing>} */ (getPage('/v1/kv', { ...part, ...query, count: 'false', limit: PAGE }, signal));
  const folder = { prefix: range.start };
  if (query.q || !may('read', folder) || permitted('read', folder)[0]?.end !== range.end) return read(range);
  return range.start === prefix ? read({ prefix, delimiter: '/' }) : { items: [], prefixes: [toWire(range.start)], next: null };
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Subject>} the folder `/`, or its only entry if that is a folder, such as `/registry/`
 */
async function skipSlash(signal) {
  const { entries: [first, second], next } = await readFolder('/', null, signal);
  return first && 'prefix' in first && !second && !next ? first : { prefix: '/' };
}

/**
 * Lists the folders and keys of a prefix, or the keys that a search finds in it.
 * @param {Bytes} prefix
 * @param {{q?: Bytes, values?: boolean}} search
 * @param {AbortSignal} signal
 * @returns {Promise<Child | null>} null if there are no keys
 */
async function listKeys(prefix, search, signal) {
  const [ranges, element] = [permitted('read', { prefix }), table(COLUMNS)];
  const showName = (/** @type {Subject} */ subject) => h('span', { class: 'named' }, icon('key' in subject ? 'file' : 'folder'),
    nameLink(display(nameOf(subject).slice(prefix.length) || nameOf(subject)), link('keys', subject)));
  const showItem = (/** @type {Item} */ item) =>
    row(COLUMNS, [showName({ key: fromWire(item.key) }), h('code', { class: 'preview' }, showPreview(item, search.q ?? '')), time(item.time)]);
  const more = await pager('Show more', async (cursor) => {
    for (let range; (range = ranges[0]); cursor = null) {
      const page = await readRange(prefix, range, { ...search, cursor }, signal);
      const folders = await Promise.all((page.prefixes ?? []).map((it) => (it === '/' ? skipSlash(signal) : { prefix: fromWire(it) })));
      append(element.tBodies[0] ?? element, folders.map((it) => row(COLUMNS, [showName(it), null, null])), page.items.map(showItem));
      if (page.next) return page.next;
      ranges.shift();
    }
    return null;
  });
  return element.rows.length > 1 ? [element, more] : null;
}

/**
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showSearch(params, signal) {
  const [prefix, q, values] = [params.get('prefix') ?? '', params.get('q') ?? '', params.has('values')];
  return card(`“${display(q)}” in ${values ? 'keys and values' : 'keys'}${prefix && ` under ${display(prefix)}`}`,
    loading(async () => await listKeys(prefix, { q, values }, signal) ?? empty('Nothing was found', 'The search ignores upper and lower case.')),
    prefix && h('a', { class: 'button', href: link('keys', { q, values }) }, 'Search all keys'),
    h('a', { class: 'button', href: link('keys', { prefix }) }, 'End the search'));
}

/**
 * @param {Bytes} prefix
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function showFolder(prefix, signal) {
  const total = h('span', { class: 'muted' });
  if (may('read', { prefix })) {
    get('/v1/kv', { prefix, keys: true, limit: 1 }, signal).then((/** @type {Listing} */ page) =>
      fill(total, page.count === null ? 'more than 100,000 keys' : count(page.count, 'key')), () => null);
  }
  const example = relay.commandOptions === null ? `curl -X PUT ${quote(`${ENDPOINT}/v1/kv/app/config`)} -d '{"replicas": 3}'`
    : `remex put app/config '{"replicas": 3}' ${relay.commandOptions}`;
  const nothing = () => (prefix || !may('write', { prefix }) ? empty('No keys that you may read are here')
    : empty('The store is empty', 'Create the first key here, or in a terminal:', command(example)));
  return card(breadcrumbs(prefix), loading(async () => await listKeys(prefix, {}, signal) ?? nothing()),
    total,
    permitted('read', { prefix }).length > 0 && h('a', { class: 'button', href: link('keys', { prefix, sizes: true }) }, 'Sizes'),
    may('read', { prefix }) && h('a', { class: 'button', href: link('history', { prefix }) }, 'History'),
    prefix && transferButton({ prefix }),
    permitted('write', { prefix }).length > 0 && h('a', { class: 'button primary', href: link('keys', { prefix, new: true }) }, 'New key'));
}
