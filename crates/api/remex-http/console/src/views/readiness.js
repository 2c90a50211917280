// The state of the workloads after an undo, because restored objects are not yet a working application.

import { get } from '../api.js';
import { fill, h } from '../dom.js';
import { count } from '../format.js';
import { badge, scrolling } from '../ui.js';

/** @import {Bytes} from '../bytes.js' */
/** @import {NamedObject, Readiness} from '../wire.js' */

const POLL_MS = 2000;
/** The names of this many objects fit into one URL. The page shows no more. */
const OBJECTS_MAX = 24;

/**
 * Shows the state, and refreshes it until all workloads are ready or the user has closed the dialog.
 * @param {HTMLElement} element
 * @param {NamedObject[]} workloads
 * @param {Bytes | undefined} prefix of the API server's keys
 * @param {() => boolean} isVisible
 * @returns {Promise<void>}
 */
export async function showReadiness(element, workloads, prefix, isVisible) {
  const shown = workloads.slice(0, OBJECTS_MAX);
  const namespaces = [...new Set(shown.map((it) => it.namespace))];
  const others = workloads.length > shown.length && h('p', { class: 'muted' }, `${count(workloads.length - shown.length)} more are not checked here.`);
  while (shown.length > 0 && isVisible()) {
    const pages = await Promise.all(namespaces.map((namespace) => {
      const kind = shown.filter((it) => it.namespace === namespace).map((it) => it.object).join(',');
      return /** @type {Promise<Readiness>} */ (get('/v1/kube/readiness', { namespace, kind, etcd_prefix: prefix }));
    }));
    const items = pages.flatMap((page) => page.items);
    const lacksNodes = pages.some((page) => page.lacks_nodes);
    fill(element, scrolling('Workloads', items.map(showItem)), others,
      lacksNodes && h('p', { class: 'muted' }, 'The cluster has no Node, so no Pod can start.'));
    if (lacksNodes || items.every((it) => it.ready)) return;
    await new Promise((resolve) => { setTimeout(resolve, POLL_MS); });
  }
}

/**
 * @param {Readiness['items'][number]} item
 * @returns {HTMLElement}
 */
function showItem({ object, ready, detail }) {
  return h('p', {}, badge(ready ? 'ready' : 'not ready', ready ? 'good' : 'warn'), ' ',
    h('span', { class: 'key' }, object), ' ', h('small', { class: 'muted' }, detail));
}
