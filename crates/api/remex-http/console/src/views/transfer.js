// Copies or moves a key or a prefix, after a preview.

import { call } from '../api.js';
import { display, fromText, fromWire, toText, toWire } from '../bytes.js';
import { showDifference } from '../difference.js';
import { h } from '../dom.js';
import { count } from '../format.js';
import { ask, field, input, messageField, select } from '../forms.js';
import { go } from '../route.js';
import { may, permitted } from '../session.js';
import { badge, button, notice, prose, scrolling, sentence, table, toast } from '../ui.js';
import { nameOf } from './tree.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {Subject} from '../session.js' */
/** @import {Transferred, WireKey} from '../wire.js' */

/**
 * @param {Subject} subject
 * @returns {HTMLElement | false}
 */
export function transferButton(subject) {
  const verbs = may('write', subject) ? ['Copy', 'Move'] : ['Copy'];
  const label = verbs.length > 1 ? 'Copy or move' : 'Copy';
  return may('read', subject) && permitted('write', { prefix: '' }).length > 0 && button(label, () => {
    const [verb, target] = [select(verbs), input({ value: toText(nameOf(subject)), required: true, class: 'key', autofocus: true })];
    ask(`${label} ${'key' in subject ? 'this key' : 'all keys of this prefix'}`, {
      body: [h('p', { class: 'key' }, display(nameOf(subject))), field('Action', verb), field('key' in subject ? 'New key' : 'New prefix', target)],
      label: 'Preview',
      action: () => previewTransfer(subject, fromText(target.value), verb.value === 'Move'),
    });
  });
}

/**
 * Shows the old and the new names, and applies exactly that.
 * @param {Subject} subject
 * @param {Bytes} target
 * @param {boolean} isMove
 * @returns {Promise<void>}
 */
async function previewTransfer(subject, target, isMove) {
  const [path, verb, past] = isMove ? ['/v1/move', 'Move', 'Moved'] : ['/v1/copy', 'Copy', 'Copied'];
  const request = { from: toWire(nameOf(subject)), to: toWire(target), prefix: 'prefix' in subject };
  const plan = /** @type {Transferred} */ (await call('POST', path, { query: { lines: true }, json: { ...request, dry_run: true } }));
  const replaced = plan.keys.filter((it) => it.replaces && !it.equal).length;
  const showKey = (/** @type {WireKey} */ key) => h('span', { class: 'key' }, display(fromWire(key)));
  const label = `${verb} ${count(plan.count, 'key')}`;
  const why = messageField();
  ask(`${label}?`, {
    body: [
      h('p', {}, `One revision writes the new keys${isMove ? ' and deletes the old ones' : ''}. The history stays under the old names.`),
      replaced > 0 && notice('warn', `This replaces ${count(replaced, 'existing key')}.`),
      request.prefix && nameOf(subject).endsWith('/') && !target.endsWith('/') && notice('warn', 'The new prefix does not end with a slash.'),
      plan.warnings?.map((it) => notice('warn', prose(sentence(it)))),
      scrolling('Keys', table(['From', 'To'], plan.keys.map(({ from, to, replaces, equal }) =>
        [showKey(from), [showKey(to), ' ', replaces && (equal ? badge('equal', 'good') : badge('exists', 'warn'))]]))),
      replaced > 0 && scrolling('Changes', plan.changes.filter((it) => it.change === 'changed').map((it) => showDifference(it, plan.revision))),
      replaced > 0 && plan.truncated && h('p', { class: 'muted' }, 'Only the first changes are shown.'),
      why.field,
    ],
    label,
    tone: replaced > 0 ? 'danger' : 'primary',
    async action() {
      const done = /** @type {Transferred} */ (await call('POST', path, { query: why.query(), json: { ...request, if_revision: plan.revision } }));
      toast(`${past} ${count(done.count, 'key')} as revision ${done.revision}.`);
      dispatchEvent(new Event('reread'));
      go('keys', request.prefix ? { prefix: target } : { key: target });
    },
  });
}
