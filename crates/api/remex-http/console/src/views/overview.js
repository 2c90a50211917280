// The first page: is the cluster healthy, what does it do, and what must be fixed?

import { display, fromWire } from '../bytes.js';
import { forThisNode, health, live, subscribe } from '../cluster.js';
import { fill, h, icon, refresh, set } from '../dom.js';
import { count, duration, latency, short, size, time } from '../format.js';
import { link } from '../route.js';
import { badge, card, command, heading, prose, sentence, table } from '../ui.js';
import { chart } from './chart.js';
import { picture, STATE_TONES } from './picture.js';

/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {Cluster, Finding, Member} from '../wire.js' */

/** @type {View} */
export function overview(main, _params, signal) {
  const [state, findings] = [h('div', { role: 'status' }), h('div')];
  const banner = h('div', {}, state, findings);
  const [subtitle, nodes, prefixes, happenings] = [h('span'), h('div', { class: 'compact' }), h('div'), h('div')];
  const cluster = picture();
  const charts = [
    chart('Requests', (rate) => [short(rate), '/s'], [['writes', 'writes'], ['reads', 'reads'], ['errors', 'errors']]),
    chart('Write latency', latency, [['write_p99_ms', 'p99'], ['write_p50_ms', 'median']]),
    chart('Read latency', latency, [['read_p99_ms', 'p99'], ['read_p50_ms', 'median']]),
    chart('Disk sync', latency, [['sync_p99_ms', 'p99']]),
  ];
  const page = h('div', { class: 'stack overview' },
    banner,
    h('div', { class: 'columns cluster' }, card('Replication', cluster.element), h('div', { class: 'stack' }, card('Nodes', nodes), card('Events', happenings))),
    h('div', { class: 'charts' }, charts.map((it) => it.element)),
    card('Busiest prefixes', prefixes));
  fill(main, heading('Overview', subtitle), page);

  subscribe(signal, () => {
    const { tone, text } = health();
    // The frame has the banner for a lost connection.
    set(banner, { class: `banner ${tone}`, hidden: live.isLost });
    refresh(state, icon(tone === 'good' ? 'check' : 'alert'), h('strong', {}, text), h('span', {}, live.cluster && sentence(live.cluster.description)));
    page.classList.toggle('stale', live.isLost);
    // The summary states the margin, and the finding about a dead member has the same fix.
    const isMemberDown = live.findings?.some((it) => it.code === 'unreachable');
    refresh(findings, live.findings?.filter((it) => !isMemberDown || it.code !== 'no_margin').map(showFinding));
    charts.forEach((it) => it.draw(live.samples));
    refresh(prefixes, busiestPrefixes());
    refresh(happenings, live.happenings.length === 0 ? h('p', { class: 'muted' }, 'No election and no failure since this page was opened.')
      : h('ul', { class: 'happenings' }, live.happenings.map((it) => h('li', { class: it.tone }, time(it.time), it.text))));
    if (!live.cluster) return;
    refresh(subtitle, `${count(live.cluster.members.length, 'member')}, as ${live.cluster.node} sees them`);
    cluster.draw(live.cluster, Boolean(live.samples.at(-1)?.writes));
    refresh(nodes, showNodes(live.cluster));
  });
}

/**
 * @param {Finding} finding
 * @returns {HTMLElement}
 */
function showFinding({ severity, title, detail, fix }) {
  const needsEndpoint = /^remex (auth|backup|cluster|health|import|settings|status)\b/.test(fix) && !fix.startsWith('remex health --wait -e ');
  return h('div', { class: 'finding' }, h('p', {}, h('strong', {}, title), ' ', severity === 'critical' && badge(severity, 'bad')), h('p', {}, prose(detail)),
    command(needsEndpoint ? forThisNode(fix) : fix));
}

/**
 * @param {Member} member
 * @returns {Child}
 */
function showDisk({ disk }) {
  if (!disk) return '–';
  return [size(disk.used_bytes), ' ', disk.full ? badge('full', 'bad') : h('small', { class: 'muted' }, `${size(disk.free_bytes)}\u00a0free`)];
}

/**
 * @param {Cluster} cluster
 * @returns {HTMLElement}
 */
function showNodes({ members }) {
  return table(['Name', 'State', 'Revision', 'Lag', 'Disk', 'Uptime'], members.map((member) => [
    h('strong', {}, member.name),
    badge(member.state, STATE_TONES[member.state]),
    member.revision ?? '–',
    member.lag === null ? '–' : count(member.lag),
    showDisk(member),
    member.state === 'down' && member.last_contact_ms !== null ? `silent for ${duration(member.last_contact_ms)}`
      : member.uptime_ms === null ? '–' : duration(member.uptime_ms),
  ]));
}

/** @returns {HTMLElement} */
function busiestPrefixes() {
  const prefixes = live.samples.at(-1)?.prefixes?.slice(0, 6) ?? [];
  if (prefixes.length === 0 && live.cluster?.members.every((it) => it.revision === 1)) {
    return h('div', { class: 'stack' },
      h('p', {}, 'The store is empty. ', h('a', { href: link('keys', { new: true }) }, 'Create a key'), ', or watch the cluster under load:'),
      command(forThisNode('remex bench mixed --rate 2000 --duration 1m')));
  }
  if (prefixes.length === 0) return h('p', { class: 'muted' }, 'No requests at the moment.');
  const max = Math.max(...prefixes.map((it) => it.reads + it.writes));
  return h('ul', { class: 'bars' }, prefixes.map(({ prefix, reads, writes }) => h('li', {},
    h('a', { class: 'key', href: link('live', { prefix: fromWire(prefix) }) }, display(fromWire(prefix)) || '(other keys)'),
    h('span', { class: 'muted' }, `${short(writes)} writes/s, ${short(reads)} reads/s`),
    h('meter', { max, value: reads + writes, 'aria-hidden': 'true' }))));
}
