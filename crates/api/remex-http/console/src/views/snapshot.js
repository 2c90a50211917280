// The page for backups: the schedule, and the download of a snapshot.

import { send } from '../api.js';
import { forThisNode, subscribe } from '../cluster.js';
import { fill, h, refresh } from '../dom.js';
import { quote, size } from '../format.js';
import { field, form, input } from '../forms.js';
import { card, command, heading, notice, saveFile } from '../ui.js';
import { backups } from './backups.js';

/** @import {View} from '../route.js' */

/** @type {View} */
export function snapshot(main, _params, signal) {
  const [state, stale] = [h('div', { class: 'stack', role: 'status' }), input({ type: 'checkbox' })];
  const saving = h('div');
  subscribe(signal, () => refresh(saving, command(forThisNode('remex snapshot save backup.snapshot'))));

  const download = async () => {
    const progress = h('progress', { 'aria-label': 'Download' });
    fill(state, progress);
    try {
      const response = await send('GET', '/v1/snapshot', { query: { consistency: stale.checked && 'stale' }, signal });
      const name = response.headers.get('Content-Disposition')?.match(/filename="(.+)"/)?.[1] ?? 'remex.snapshot';
      progress.max = Number(response.headers.get('Content-Length'));
      const counter = new TransformStream({
        transform(chunk, output) {
          progress.value += chunk.length;
          output.enqueue(chunk);
        },
      });
      // A browser keeps a large blob on its disk, and a cut response fails here.
      const blob = await new Response(response.body?.pipeThrough(counter)).blob();
      saveFile(blob, name);
      fill(state, notice('good', h('p', {}, `Downloaded ${size(blob.size)} at revision ${response.headers.get('Remex-Revision')}. To check the file:`),
        command(`remex snapshot verify ${quote(name)}`)));
    } finally {
      progress.remove();
    }
  };

  fill(main, heading('Backups', 'Snapshots of the whole store'),
    backups(signal),
    card('Download', h('div', { class: 'stack' }, form({
      body: [
        h('p', {}, 'A snapshot has all keys with their history, and the users and settings. Keep it as secret as the data. Writes continue meanwhile.'),
        field('Take what this node has, even without a quorum. The newest writes may be missing.', stale),
      ],
      label: 'Download a snapshot',
      action: download,
    }), state)),
    card('In a terminal', h('div', { class: 'stack' },
      h('p', {}, 'For large stores:'),
      saving,
      h('p', {}, 'To create a new cluster from the file:'),
      command('remex snapshot restore backup.snapshot --data-dir ./remex-data'))));
}
