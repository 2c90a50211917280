// The revert of a key or a prefix, after a preview.

import { call, hasStatus } from '../api.js';
import { display, toWire } from '../bytes.js';
import { forThisNode } from '../cluster.js';
import { showDifference } from '../difference.js';
import { h } from '../dom.js';
import { clip, count, quote } from '../format.js';
import { ask, inform, messageField } from '../forms.js';
import { go, link } from '../route.js';
import { may } from '../session.js';
import { button, command, notice, prose, scrolling, sentence, toast } from '../ui.js';
import { nameOf } from './tree.js';

/** @import {Subject} from '../session.js' */
/** @import {Reverted} from '../wire.js' */

/**
 * @typedef {{revision: number, name: string, reason?: string}} State
 * A past state, named after an entry of the timeline, such as `before revision 7`. `reason` explains a name with another revision.
 */

/**
 * @param {Subject} subject
 * @param {State} state
 * @returns {HTMLElement | false}
 */
export function revertButton(subject, state) {
  const scope = 'key' in subject ? 'this key' : clip(display(subject.prefix), 30) || 'all keys';
  return may('write', subject) && button(`Revert ${scope} to ${state.name}`, () => previewRevert(subject, state), { class: 'small' });
}

/**
 * Shows what a revert would change, and applies exactly that.
 * @param {Subject} subject
 * @param {State} state
 * @returns {Promise<void>}
 */
async function previewRevert(subject, { revision: to, name, reason }) {
  const target = { ['key' in subject ? 'key' : 'prefix']: toWire(nameOf(subject)), to };
  const title = `Revert ${clip(display(nameOf(subject)), 60) || 'all keys'} to ${name}`;
  /** @type {Reverted | void} */
  const plan = await call('POST', '/v1/revert', { query: { lines: true }, json: { ...target, dry_run: true } }).catch((error) => {
    if (!hasStatus(error, 413) || typeof target.prefix !== 'string') throw error;
    inform(title, notice('warn', prose(sentence(error.message))),
      h('p', {}, 'Choose a longer prefix, or revert in several revisions with this command. It shows the changes and asks first.'),
      command(forThisNode(`remex revert --prefix=${quote(target.prefix)} --to ${to} --steps`)));
  });
  if (!plan) return;
  const warnings = plan.warnings.map((it) => notice('warn', prose(sentence(it))));
  if (plan.count === 0 && warnings.length > 0) return void inform(title, h('p', {}, 'A revert cannot restore this state.'), ...warnings);
  if (plan.count === 0) return void inform(title, h('p', {}, 'Nothing would change, because the values are those of this revision.'));
  const why = messageField();
  ask(`${title}?`, {
    body: [
      h('p', {}, `This changes ${count(plan.count, 'key')} in one new revision. The history stays, so you can undo the revert.`),
      reason && h('p', { class: 'muted' }, reason),
      warnings,
      plan.changes.some((it) => it.object) && notice('info', 'For objects, prefer the undo on the page ',
        h('a', { href: link('kubernetes') }, 'Kubernetes'), ': it also restores what they need, and leaves other objects alone.'),
      scrolling('Changes', plan.changes.map((it) => showDifference(it, plan.revision))),
      plan.changes.length < plan.count && h('p', { class: 'muted' }, `Only the first ${count(plan.changes.length, 'key')} are shown.`),
      why.field,
    ],
    label: `Revert ${count(plan.count, 'key')}`,
    tone: 'danger',
    async action() {
      const done = /** @type {Reverted} */ (await call('POST', '/v1/revert', { query: why.query(), json: { ...target, if_revision: plan.revision } }));
      toast(`Reverted ${count(done.count, 'key')} as revision ${done.revision}.`);
      go('history', subject);
    },
  });
}
