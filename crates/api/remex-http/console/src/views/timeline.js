// The parts that the history of keys and the log of Kubernetes share.

import { fromText, toText } from '../bytes.js';
import { append, h, icon } from '../dom.js';
import { accountName, localTime, time } from '../format.js';
import { field, form, input } from '../forms.js';
import { badge, loading, prose, sentence } from '../ui.js';

/** @import {Child} from '../dom.js' */
/** @import {Params} from '../route.js' */
/** @import {HistoryPage} from '../wire.js' */

export const MOMENT_EXAMPLES = '41, 10m or 14:05';

/**
 * Sends a local time with its zone. Revisions and ages pass unchanged.
 * @param {string} text
 * @param {string} timeOfDay The time that a day without one stands for.
 * @returns {string | null}
 */
export function moment(text, timeOfDay) {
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
export function typed(text) {
  return /^\d{4}-.*\.(000|999)Z$/.test(text) && Date.parse(text) ? localTime(new Date(text)) : toText(text);
}

/**
 * @param {Params} params
 * @param {(moments: {from: string | null, to: string | null}) => void} compare
 * @returns {HTMLElement}
 */
export function comparisonForm(params, compare) {
  const from = input({ value: typed(params.get('from') ?? ''), placeholder: MOMENT_EXAMPLES, required: true });
  const to = input({ value: typed(params.get('to') ?? ''), placeholder: 'now' });
  return form({
    body: [field('From', from), field('To', to)],
    label: 'Compare',
    tone: '',
    isInline: true,
    action: () => compare({ from: moment(from.value, '00:00'), to: moment(to.value, '23:59:59.999') }),
  });
}

/**
 * Returns a row that loads its content when it is first opened.
 * @param {Child} summary
 * @param {() => Promise<Child>} load
 * @returns {HTMLDetailsElement}
 */
export function expandable(summary, load) {
  const element = h('details', {}, h('summary', {}, icon('chevron'), summary));
  element.ontoggle = () => element.open && element.childElementCount === 1 && append(element, loading(load));
  return element;
}

/**
 * @param {{revision: number, time?: string | null}} change
 * @param {string | null | undefined} author
 * @returns {HTMLElement}
 */
export function showOrigin({ revision, time: when }, author) {
  return h('span', { class: 'origin' }, author && badge(accountName(author)), time(when), h('strong', {}, `Revision ${revision}`));
}

/**
 * @param {HistoryPage['end']} end
 * @returns {Child} why earlier changes may be missing
 */
export function showEnd(end) {
  return end && [h('p', {}, prose(sentence(end.detail))), end.hint && h('p', {}, prose(`Hint: ${end.hint}`))];
}
