// The undo in Kubernetes: a preview, the write, and then the state of its objects and workloads.

import { ApiError, call } from '../api.js';
import { display, toText } from '../bytes.js';
import { showObjectLines, TONES } from '../difference.js';
import { append, fill, h } from '../dom.js';
import { clip, count } from '../format.js';
import { ask, dialog, field, inform, input, messageField } from '../forms.js';
import { redraw } from '../route.js';
import { permitted } from '../session.js';
import { badge, button, notice, pager, problem, prose, scrolling, sentence } from '../ui.js';
import { oldObject } from '../unchanged.js';
import { showReadiness } from './readiness.js';
import { expandable, moment, MOMENT_EXAMPLES } from './timeline.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Child} from '../dom.js' */
/** @import {Undone, UndoneObject} from '../wire.js' */

/** @typedef {{kind?: Bytes, name?: Bytes, namespace?: Bytes, etcd_prefix?: Bytes}} Selection */
/** @typedef {{to?: number | string | null, entry?: number, skip_conflicts?: boolean}} Target further fields of the request */

const PAGE = 200;
/** The objects are compared with the store this often, because each comparison plans the undo again. */
const CHECK_MS = 5000;
const CHECKS_MAX = 18;

/**
 * @param {Selection} selection
 * @returns {boolean}
 */
function mayUndo({ kind, namespace, etcd_prefix: prefix = '/registry' }) {
  return Boolean(kind || namespace) && permitted('write', { prefix }).length > 0;
}

/**
 * @param {Selection} selection
 * @returns {string}
 */
function describe({ kind, name, namespace }) {
  if (!kind && !namespace) return 'these objects';
  const objects = name ? `${kind}/${name}` : `all ${kind}`;
  return clip(display(kind ? objects + (namespace ? ` in ${namespace}` : '') : `namespace ${namespace}`), 100);
}

/**
 * Returns a button that does what `remex kube undo REVISION` does.
 * @param {Selection} object the object of the entry
 * @param {number} revision
 * @returns {HTMLElement | false}
 */
export function undoChangeButton(object, revision) {
  return mayUndo(object) && button('Undo this change',
    () => previewUndo({ etcd_prefix: object.etcd_prefix }, { entry: revision }).catch(showRefusal), { class: 'small' });
}

/**
 * @param {Selection} selection
 * @param {number} revision of an entry of the log
 * @returns {HTMLElement | false}
 */
export function undoEntryButton(selection, revision) {
  const state = `before revision ${revision}`;
  return mayUndo(selection) && button(`Undo ${selection.name ? 'this object' : describe(selection)} to ${state}`,
    () => previewUndo(selection, { to: revision - 1 }, state).catch(showRefusal), { class: 'small' });
}

/**
 * @param {Selection} selection
 * @returns {HTMLElement | false}
 */
export function undoToTimeButton(selection) {
  return mayUndo(selection) && button('Undo to a time', () => {
    const to = input({ placeholder: MOMENT_EXAMPLES, required: true });
    ask(`Undo ${describe(selection)}`, {
      body: [field('Back to', to, prose('A revision, an age or a time. For a time before the log begins, use `remex kube undo --from-backup FILE`.'))],
      label: 'Preview',
      action: () => previewUndo(selection, { to: toText(moment(to.value, '00:00') ?? '') }),
    });
  });
}

/** @type {(error: unknown) => void} The reasons can be too long for a toast. */
const showRefusal = (error) => void inform('Nothing was undone', problem(error));

/**
 * @param {string} object such as `deployment/web`
 * @param {string | null | undefined} namespace
 * @param {string} change
 * @param {Child} summary
 * @returns {HTMLElement}
 */
export function summarizeObject(object, namespace, change, summary) {
  return h('span', { class: 'subjects what' }, badge(change, TONES[change]), h('span', { class: 'key' }, object),
    namespace && h('small', { class: 'muted' }, `in ${namespace}`), summary && h('code', { class: 'muted' }, summary));
}

/**
 * @param {UndoneObject} object
 * @param {number} revision of the preview
 * @param {boolean} isOpen
 * @returns {HTMLElement}
 */
function showObject({ action, key, object, namespace, reason, diff }, revision, isOpen) {
  const summary = summarizeObject(object, namespace, action, reason ?? (action === 'change' && diff?.summary));
  if (!diff) return h('div', {}, summary);
  const showLines = async () => h('div', { class: 'difference' }, showObjectLines(diff, oldObject(key, revision, diff)));
  return Object.assign(expandable(summary, showLines), { open: isOpen });
}

/**
 * @param {Undone} plan
 * @returns {Promise<Child>}
 */
async function listObjects({ objects, count: total, counts, revision }) {
  const list = h('div', { class: 'timeline' });
  const more = await pager('Show more objects', async () => {
    const start = list.childElementCount;
    append(list, objects.slice(start, start + PAGE).map((it) => showObject(it, revision, total === 1)));
    return list.childElementCount < objects.length ? 'more' : null;
  });
  const totals = [...new Set(counts.map((it) => it.action))].map((action) => h('p', {}, h('strong', {}, `To ${action}: `),
    counts.filter((it) => it.action === action).map((it) => `${it.kind}\u00a0(${count(it.count)})`).join(', ')));
  return [total > 1 && totals, list, more, objects.length < total && h('p', { class: 'muted' }, `Only the first ${count(objects.length)} objects are shown.`)];
}

/**
 * Shows what an undo would change, and applies exactly that.
 * @param {Selection} selection
 * @param {Target} target
 * @param {string} [state] the name of the target
 * @returns {Promise<void>}
 */
async function previewUndo(selection, target, state) {
  const names = Object.fromEntries(Object.entries(selection).map(([name, value]) => [name, value && toText(value)]));
  const fields = /** @type {Record<string, unknown>} */ ({ ...names, ...target });
  const request = { ...fields, all_namespaces: !fields.namespace && !fields.name };
  /** @type {Undone} */
  let plan;
  try {
    plan = await call('POST', '/v1/kube/undo', { json: { ...request, dry_run: true } });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'conflict' || target.skip_conflicts || target.entry) throw error;
    return offerToSkip(error, () => previewUndo(selection, { ...target, skip_conflicts: true }, state));
  }
  const title = target.entry ? `Undo revision ${target.entry}` : `Undo ${describe(selection)} to ${state ?? `revision ${plan.to}`}`;
  const warnings = plan.warnings.length > 0 && notice('warn', plan.warnings.map((it) => h('p', {}, prose(sentence(it)))));
  if (plan.count === 0) return void inform(title, h('p', {}, plan.left_out.length > 0 ? 'Nothing can be undone.' : 'Nothing would change.'), warnings);
  const progress = h('div');
  const why = messageField();
  ask(`${title}?`, {
    body: [scrolling('Changes', warnings, await listObjects(plan)), why.field, progress],
    label: `Undo ${count(plan.count, 'object')}`,
    tone: 'danger',
    async action() {
      fill(progress, h('p', { class: 'muted', role: 'status' }, `Writing ${count(plan.count, 'object')}…`));
      // An age would name a later revision by now.
      const json = { ...request, to: target.entry ? undefined : plan.to, if_revision: plan.revision, if_digest: plan.digest };
      const done = await call('POST', '/v1/kube/undo', { query: why.query(), json }).finally(() => fill(progress));
      showResult(selection, plan, done, () => call('POST', '/v1/kube/undo', { json: { ...json, check: true } }));
      redraw();
    },
  });
}

/**
 * @param {ApiError} conflict
 * @param {() => Promise<void>} previewOthers
 * @returns {void}
 */
function offerToSkip(conflict, previewOthers) {
  // The hint of the node names a field of the request, for which there is a button here.
  conflict.hint = 'you can keep the newer object, and undo only the others';
  dialog('Nothing was undone', (close) => h('div', { class: 'stack' }, problem(conflict),
    h('div', { class: 'actions' }, button('Close', close), button('Preview the other objects', () => previewOthers().then(close, showRefusal)))));
}

/**
 * @param {Selection} selection
 * @param {Undone} preview
 * @param {Undone} done
 * @param {() => Promise<Undone>} check compares the list with the store
 * @returns {void}
 */
function showResult(selection, preview, done, check) {
  const { revision, entry, left_out: leftOut, pods_to_restart: restarts } = done;
  const written = done.count - (leftOut.length - preview.left_out.length);
  const names = (/** @type {{object: string}[]} */ objects) => clip(objects.map((it) => it.object).join(', '), 500);
  const summary = `Changed ${count(written, 'object')}, up to revision ${revision}.`;
  const state = h('div', {}, showState(done, summary));
  const readiness = h('div');
  const element = dialog('The undo is written', (close) => h('div', { class: 'stack' },
    state,
    leftOut.length > 0 && notice('warn', `Left out: ${names(leftOut)}`),
    restarts.length > 0 && notice('warn', `The change reaches these Pods only after a restart: ${names(restarts)}`),
    readiness,
    h('div', { class: 'actions' }, button('Close', close),
      entry !== undefined && button('Undo this undo', () => previewUndo({ etcd_prefix: selection.etcd_prefix }, { entry }).then(close, showRefusal)))));
  showReadiness(readiness, done.workloads, selection.etcd_prefix, () => element.open).catch((error) => fill(readiness, problem(error)));
  const keepChecking = async () => {
    for (let round = 0; round < CHECKS_MAX; round++) {
      await new Promise((resolve) => { setTimeout(resolve, CHECK_MS); });
      if (!element.open) return;
      fill(state, showState(await check(), summary));
    }
  };
  keepChecking().catch((error) => fill(state, problem(error)));
}

/**
 * @param {Undone} checked
 * @param {string} summary of the writes
 * @returns {Child}
 */
function showState({ complete, missing }, summary) {
  if (complete) return notice('good', summary);
  const lines = missing.slice(0, PAGE).map(({ object, reason, manager }) =>
    h('p', {}, `${object}: ${reason}`, manager && `; last written by ${manager}`));
  const others = missing.length > PAGE && h('p', {}, `${count(missing.length - PAGE)} more are not in place.`);
  return notice('warn', [h('p', {}, `${summary} The undo is incomplete.`), lines, others]);
}
