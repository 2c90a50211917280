// The live state of the cluster, from one stream of events that all pages share.

import { ENDPOINT, follow, relay, repeat } from './api.js';
import { quote } from './format.js';

/** @import {Cluster, Finding, Sample} from './wire.js' */

/** @typedef {{time: number, text: string, tone: 'good' | 'warn' | 'bad'}} Happening */
/** @typedef {({type: 'cluster'} & Cluster) | ({type: 'sample'} & Sample) | {type: 'samples', items: Sample[]} | {type: 'findings', items: Finding[]}} ClusterEvent */

export const WINDOW_MS = 15 * 60_000;
const HAPPENINGS_MAX = 5;
/** During this time, a new member is out of reach for moments. */
const JOIN_MS = 5000;

export const live = {
  /** @type {Cluster | null} */
  cluster: null,
  /** @type {Sample[]} */
  samples: [],
  /** @type {Finding[] | null} */
  findings: null,
  /** @type {Happening[]} */
  happenings: [],
  /** Whether the stream has ended, so that all figures are old. */
  isLost: false,
};

const updates = new EventTarget();
let connection = new AbortController();
/** The newest member. */
let joined = { id: '', time: 0 };

/**
 * Calls a function now and after each event.
 * @param {AbortSignal} signal
 * @param {() => void} draw
 * @returns {void}
 */
export function subscribe(signal, draw) {
  updates.addEventListener('update', draw, { signal });
  draw();
}

/**
 * Opens or closes the stream. A hidden tab closes it, because browsers allow only six connections to a node.
 * @param {boolean} isWanted
 * @returns {void}
 */
export function connect(isWanted) {
  connection.abort();
  if (!isWanted) return;
  const { signal } = (connection = new AbortController());
  void repeat(signal, () => follow('/v1/cluster/events', signal, apply), () => {
    live.isLost = true;
    updates.dispatchEvent(new Event('update'));
  });
}

/**
 * @param {ClusterEvent} event
 * @returns {void}
 */
function apply(event) {
  if (event.type === 'cluster') {
    if (live.cluster) live.happenings = [...compare(live.cluster, event), ...live.happenings].slice(0, HAPPENINGS_MAX);
    live.cluster = event;
    live.isLost = false;
  } else if (event.type === 'samples') {
    live.samples = event.items;
  } else if (event.type === 'sample') {
    const isKept = (/** @type {Sample} */ it) => it.time_ms < event.time_ms && it.time_ms >= event.time_ms - WINDOW_MS;
    live.samples = [...live.samples.filter(isKept), event];
  } else if (event.type === 'findings') {
    live.findings = event.items;
  }
  updates.dispatchEvent(new Event('update'));
}

/**
 * Describes what has changed between two states, newest first.
 * @param {Cluster} before
 * @param {Cluster} after
 * @returns {Happening[]}
 */
function compare(before, after) {
  /** @type {Happening[]} */
  const found = [];
  const add = (/** @type {Happening['tone']} */ tone, /** @type {string} */ text) => found.unshift({ time: Date.now(), text, tone });
  for (const { id, name } of before.members) {
    if (!after.members.some((it) => it.id === id)) add('warn', `${name} left the cluster`);
  }
  for (const { id, name, state } of after.members) {
    const old = before.members.find((it) => it.id === id)?.state;
    if (old === undefined) {
      add('good', `${name} joined the cluster`);
      joined = { id, time: Date.now() };
    }
    if (id === joined.id && Date.now() - joined.time < JOIN_MS) continue;
    if (state === 'down' && old !== 'down') add('bad', `${name} is down`);
    else if (state !== 'down' && old === 'down') add('good', `${name} is up again`);
  }
  const leader = after.members.find((it) => it.id === after.leader);
  if (leader && (after.leader !== before.leader || after.term !== before.term)) {
    add('good', `${leader.name} won the election of term ${after.term}`);
  } else if (!after.leader && before.leader) {
    add('warn', 'The cluster lost its leader, and holds an election');
  }
  return found;
}

/**
 * Adds this node to a command of `remex`, which would otherwise go to the default cluster of the terminal.
 * @param {string} command
 * @returns {string}
 */
export function forThisNode(command) {
  if (relay.commandOptions !== null) return `${command} ${relay.commandOptions}`;
  // The benchmark accepts no prefix of a proxy.
  const needsNode = ENDPOINT !== location.origin && command.startsWith('remex bench');
  const direct = needsNode && live.cluster?.members.find((it) => it.name === live.cluster?.node)?.client_url;
  // The command line has another default port than a browser.
  const port = location.port || (location.protocol === 'https:' ? 443 : 80);
  return `${command} -e ${quote(direct || `${location.protocol}//${location.hostname}:${port}${ENDPOINT.slice(location.origin.length)}`)}`;
}

/** @returns {boolean} false only if the quorum is known to be lost */
export function hasQuorum() {
  return !live.cluster || live.cluster.quorum.margin !== null;
}

/**
 * Returns the state of the cluster in a few words.
 * @returns {{tone: 'good' | 'warn' | 'bad' | 'idle', text: string}}
 */
export function health() {
  const { cluster, findings, isLost } = live;
  if (isLost) return { tone: 'bad', text: 'No connection' };
  if (!cluster) return { tone: 'idle', text: 'Connecting' };
  if (!hasQuorum()) return { tone: 'bad', text: 'No quorum' };
  if (!cluster.leader) return { tone: 'warn', text: 'Electing a leader' };
  if (findings?.some((it) => it.severity === 'critical')) return { tone: 'bad', text: 'Needs attention' };
  if (findings?.length || cluster.members.some((it) => it.state === 'down')) return { tone: 'warn', text: 'Needs attention' };
  return { tone: 'good', text: 'Healthy' };
}
