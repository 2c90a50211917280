// The timeline of a key or a prefix, the difference of two revisions, and the revert to an earlier one.

import { call, getPage, hasStatus } from '../api.js';
import { display, fromText, fromWire, toText, toWire } from '../bytes.js';
import { forThisNode } from '../cluster.js';
import { showDifference, TONES } from '../difference.js';
import { append, fill, h, set } from '../dom.js';
import { clip, count, localTime, quote, time } from '../format.js';
import { ask, field, form, inform, input, select } from '../forms.js';
import { go, link, subjectOf } from '../route.js';
import { may, readable } from '../session.js';
import { badge, button, card, command, empty, heading, loading, notice, pager, prose, reveal, sentence, toast } from '../ui.js';
import { nameOf } from './tree.js';

/** @import {Params, View} from '../route.js' */
/** @import {Subject} from '../session.js' */
/** @import {Change, Comparison, HistoryPage, Reverted} from '../wire.js' */

const PAGE = 40;
/** The timeline grows by at least this many revisions. */
const REVISIONS_MIN = 8;
/** The timeline names this many keys of a revision, and counts the others. */
const KEYS_SHOWN = 4;

/** @type {{name: string, element: HTMLElement, detail: HTMLElement, life: AbortController} | null} Stays while the subject is the same. */
let shown = null;

addEventListener('reread', () => (shown &&= { ...shown, name: '' }));

/** @type {View} */
export function history(main, params, signal) {
  const subject = subjectOf(params) ?? readable()[0] ?? { prefix: '' };
  if (!shown?.element.isConnected || shown.name !== link('history', subject)) {
    shown?.life.abort();
    const [life, detail] = [new AbortController(), h('div')];
    const element = h('div', { class: 'history' }, card('Timeline', timeline(subject, life.signal)), detail);
    shown = { name: link('history', subject), element, detail, life };
    fill(main, heading('History', 'Who changed what, and how to undo it'), subjectForm(subject), element);
  }
  shown.element.classList.toggle('has-detail', params.has('from'));
  markSelection(shown.element);
  fill(shown.detail, comparison(subject, params, signal));
  reveal(shown.detail);
}

/**
 * @param {HTMLElement} root
 * @returns {void}
 */
function markSelection(root) {
  root.querySelectorAll('.timeline a').forEach((it) => set(it, { 'aria-current': it.getAttribute('href') === location.hash && 'true' }));
}

/**
 * @param {Subject} subject
 * @returns {HTMLElement}
 */
function subjectForm(subject) {
  const kind = select(['Prefix', 'Key'], 'key' in subject ? 'Key' : 'Prefix');
  const name = input({ value: toText(nameOf(subject)), placeholder: 'all keys', class: 'key' });
  return form({
    body: [field('History of', kind), field('Name', name)],
    label: 'Show',
    tone: '',
    isInline: true,
    action() {
      dispatchEvent(new Event('reread'));
      go('history', kind.value === 'Key' && name.value ? { key: fromText(name.value) } : { prefix: fromText(name.value) });
    },
  });
}

/**
 * @param {Subject} subject
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function timeline(subject, signal) {
  return loading(async () => {
    const [list, end] = [h('ol', { class: 'timeline' }), h('div', { class: 'muted' })];
    let last = { revision: 0, total: 0, entry: h('a'), others: h('div') };
    const add = (/** @type {Change} */ { revision, key, type, user, time: when, diff }) => {
      if (revision !== last.revision) {
        const entry = h('a', { href: link('history', { ...subject, from: Math.max(revision - 1, 1), to: revision }) },
          h('div', { class: 'when' }, h('strong', {}, `Revision ${revision}`), user && badge(user), time(when)));
        last = { revision, total: 0, entry, others: h('div', { class: 'muted' }) };
        append(list, h('li', { class: TONES[type] }, entry));
      }
      last.total += 1;
      if (last.total > KEYS_SHOWN) {
        append(last.entry, fill(last.others, `and ${count(last.total - KEYS_SHOWN)} more`));
      } else {
        append(last.entry, h('div', { class: 'what' },
          'prefix' in subject && h('span', { class: 'key' }, display(fromWire(key))),
          type === 'put' ? h('code', { class: 'muted' }, diff?.notes ? diff.summary : clip(diff?.summary ?? 'written', 120)) : badge(type === 'expire' ? 'expired' : 'deleted', TONES[type])));
      }
    };
    /** @type {{cursor?: string, to?: number} | null} */
    let next = {};
    const addPage = async () => {
      const page = /** @type {HistoryPage} */ (await getPage('/v1/history', { ...subject, ...next, keys: true, diff: true, limit: PAGE }, signal));
      page.items.forEach(add);
      if (page.end) fill(end, h('p', {}, sentence(page.end.detail)), page.end.hint && h('p', {}, prose(`Hint: ${page.end.hint}`)));
      // The next page skips the rest of a long revision.
      const isCut = page.next !== null && last.total > KEYS_SHOWN;
      if (isCut) fill(last.others, `and at least ${count(last.total - KEYS_SHOWN)} more`);
      next = page.next === null ? null : isCut ? { to: last.revision - 1 } : { to: next?.to, cursor: page.next };
    };
    const more = await pager('Show older changes', async () => {
      for (const wanted = list.childElementCount + REVISIONS_MIN; next && list.childElementCount < wanted;) await addPage();
      markSelection(list);
      return next && 'older';
    });
    return [list.hasChildNodes() ? list : empty('No changes'), more, end];
  });
}

/**
 * Sends a local time with its zone. Revisions and ages pass unchanged.
 * @param {string} text
 * @param {string} timeOfDay The time that a day without one stands for.
 * @returns {string | null}
 */
function moment(text, timeOfDay) {
  const [now, yesterday] = [new Date(), new Date()];
  yesterday.setDate(now.getDate() - 1);
  const day = (/** @type {Date} */ date) => localTime(date).slice(0, 10);
  const local = text.trim().replace(/^today/i, day(now)).replace(/^yesterday/i, day(yesterday)).replace(/(?<=^| )\d:/, '0$&')
    .replace(/^\d\d:[\d:]+/, (time) => `${day(time > localTime(now).slice(11) ? yesterday : now)}T${time}`)
    .replace(/^[\d-]{10}$/, `$&T${timeOfDay}`);
  const date = new Date(/^\d{4}-\d\d-\d\d[T ]\d/.test(local) ? local.replace(' ', 'T') : NaN);
  return Number.isNaN(date.getTime()) ? fromText(text.trim()) || null : date.toISOString();
}

/**
 * Shows a result of `moment` in the zone of the browser again.
 * @param {string} text
 * @returns {string | null}
 */
function typed(text) {
  return /^\d{4}-.*\.(000|999)Z$/.test(text) && Date.parse(text) ? localTime(new Date(text)) : toText(text);
}

/**
 * @param {Subject} subject
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function comparison(subject, params, signal) {
  const [from, to] = ['from', 'to'].map((name) => params.get(name) || null);
  const fromInput = input({ value: typed(from ?? ''), placeholder: '41, 10m or 14:05', required: true });
  const toInput = input({ value: typed(to ?? ''), placeholder: 'now' });
  const [title, actions] = [h('span', {}, 'Difference'), h('span', { class: 'actions' })];
  const choice = form({
    body: [field('From', fromInput), field('To', toInput)],
    label: 'Compare',
    tone: '',
    isInline: true,
    action: () => go('history', { ...subject, from: moment(fromInput.value, '00:00'), to: moment(toInput.value, '23:59:59.999') }),
  });
  const differences = loading(async () => {
    const list = h('div', { class: 'stack' });
    const more = await pager('Show more keys', async (cursor) => {
      const page = /** @type {Comparison} */ (await getPage('/v1/diff', { ...subject, from, to, limit: PAGE, cursor }, signal));
      append(list, page.items.map((it) => showDifference(it)));
      if (!list.hasChildNodes()) return null;
      fill(title, `${from ? 'Revision' : 'Last change: revision'} ${page.from} → ${page.to}`);
      fill(actions, may('write', subject) && [
        to && button(`Revert to ${page.to}`, () => previewRevert(subject, page.to)),
        button(`Revert to ${page.from}`, () => previewRevert(subject, page.from), { class: 'primary' }),
      ]);
      return page.next;
    }).catch((error) => {
      if (from || error.status !== 404) throw error;
    });
    return list.hasChildNodes() ? [list, more ?? null] : from ? empty('No difference') : empty('No earlier value is stored');
  });
  return card(title, h('div', { class: 'stack' }, choice, differences), actions);
}

/**
 * Shows what a revert would change, and applies exactly that.
 * @param {Subject} subject
 * @param {number} to
 * @returns {Promise<void>}
 */
async function previewRevert(subject, to) {
  const target = { ['key' in subject ? 'key' : 'prefix']: toWire(nameOf(subject)), to };
  const title = `Revert ${clip(display(nameOf(subject)), 60) || 'all keys'} to revision ${to}`;
  /** @type {Reverted | void} */
  const plan = await call('POST', '/v1/revert', { json: { ...target, dry_run: true } }).catch((error) => {
    if (!hasStatus(error, 413) || typeof target.prefix !== 'string') throw error;
    inform(title, notice('warn', prose(sentence(error.message))),
      h('p', {}, 'Choose a longer prefix, or revert in several revisions with this command. It shows the changes and asks first.'),
      command(forThisNode(`remex revert --prefix=${quote(target.prefix)} --to ${to} --steps`)));
  });
  if (!plan) return;
  const warnings = plan.warnings.map((it) => notice('warn', prose(sentence(it))));
  if (plan.count === 0 && warnings.length > 0) return void inform(title, h('p', {}, 'A revert cannot restore this state.'), ...warnings);
  if (plan.count === 0) return void inform(title, h('p', {}, 'Nothing would change, because the values are those of this revision.'));
  ask(`${title}?`, {
    body: [
      h('p', {}, `This changes ${count(plan.count, 'key')} in one new revision. The history stays, so you can undo the revert.`),
      warnings,
      h('div', { class: 'stack scroll', tabindex: 0, role: 'group', 'aria-label': 'Changes' }, plan.changes.map((it) => showDifference(it))),
      plan.changes.length < plan.count && h('p', { class: 'muted' }, `Only the first ${count(plan.changes.length, 'key')} are shown.`),
    ],
    label: `Revert ${count(plan.count, 'key')}`,
    tone: 'danger',
    async action() {
      const done = /** @type {Reverted} */ (await call('POST', '/v1/revert', { json: { ...target, if_revision: plan.revision } }));
      toast(`Reverted ${count(done.count, 'key')} as revision ${done.revision}.`);
      dispatchEvent(new Event('reread'));
      go('history', { ...subject, from: done.revision - 1, to: done.revision });
    },
  });
}
