// The backup schedule and its recent jobs.

import { call, get } from '../api.js';
import { forThisNode } from '../cluster.js';
import { h, refresh } from '../dom.js';
import { count, size, spellSetting, time } from '../format.js';
import { badge, button, card, command, notice, problem, table } from '../ui.js';

/** @import {Child} from '../dom.js' */

/** @typedef {{id: number, state: string, to: string, member: string | null, started: string | null, file: {name: string, bytes: number} | null, error: string | null}} Job */
/** @typedef {{to: string, every_ms: number, at: string | null, keep: number, keep_daily: number, keep_weekly: number, state: string, next: string | null, last_success: Job | null}} Schedule */
/** @typedef {{schedule: Schedule | null, jobs: Job[]}} Backups */

const REFRESH_MS = 2000;
const JOBS_MAX = 5;
/** @type {Record<string, string>} */
const TONES = { ok: 'good', succeeded: 'good', failing: 'bad', failed: 'bad', late: 'warn', paused: 'warn', unpruned: 'warn', unreachable: 'bad' };

/**
 * Returns a card that follows the backups until the signal aborts.
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function backups(signal) {
  const body = h('div', { class: 'stack' });
  const now = button('Back up now', () => call('POST', '/v1/backups').then(load), { hidden: true });

  async function load() {
    try {
      const { schedule, jobs } = /** @type {Backups} */ (await get('/v1/backups', {}, signal));
      now.hidden = !schedule || schedule.state === 'paused';
      refresh(body, showSchedule(schedule), jobs.length > 0 && showJobs(jobs));
    } catch (error) {
      if (!signal.aborted) refresh(body, problem(error));
    }
  }

  const follow = () => void load().then(() => signal.aborted || setTimeout(follow, REFRESH_MS));
  follow();
  return card('Schedule', body, now);
}

/**
 * @param {Schedule | null} schedule
 * @returns {Child}
 */
function showSchedule(schedule) {
  if (!schedule) {
    return [h('p', {}, 'The cluster makes no backups. To schedule them in a directory or in S3:'),
      command(forThisNode('remex backup schedule --to /var/backups/remex --every 1h --keep 24'))];
  }
  const { to, every_ms: everyMs, at, keep, keep_daily: days, keep_weekly: weeks, state, next, last_success: success } = schedule;
  const periods = [days > 0 && count(days, 'day'), weeks > 0 && count(weeks, 'week')].filter(Boolean).join(' and ');
  return [
    h('p', {}, badge(state, TONES[state]), ` Every ${spellSetting(`${everyMs}ms`).replace(/^1 (?=\w+$)/, '')}`, at && ` at ${at.replace('Z', ' UTC')}`, ' to ', h('code', {}, to),
      to.startsWith('/') && ' on the machine of the leader', `, keeping ${count(keep, 'backup')}`, periods && `, plus the last one of ${periods}`, '.'),
    state === 'unreachable' && notice('warn', `The last backup is on the machine of ${success?.member}, which is down or removed. `,
      'Back up now, unless the machines share this directory.'),
    h('p', { class: 'muted' }, 'Last success: ', success ? time(success.started) : 'none', next && ['. Next: ', time(next)]),
  ];
}

/**
 * @param {Job[]} jobs
 * @returns {HTMLElement}
 */
function showJobs(jobs) {
  return table(['Started', 'State', 'Member', 'Size', 'Result'], jobs.slice(0, JOBS_MAX).map(({ started, state, member, file, error }) => [
    time(started), badge(state, TONES[state]), member ?? '–', file ? size(file.bytes) : '–', error ?? h('code', {}, file?.name ?? '–'),
  ]));
}
