// The members, and the changes of the membership.

import { call } from '../api.js';
import { live, subscribe } from '../cluster.js';
import { fill, h, refresh } from '../dom.js';
import { count, latency, quote, time } from '../format.js';
import { ask, field, form, input } from '../forms.js';
import { link } from '../route.js';
import { isRoot, may } from '../session.js';
import { badge, button, card, command, heading, loading, notice, sentence, table, toast } from '../ui.js';
import { STATE_TONES } from './picture.js';

/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {Cluster, Member} from '../wire.js' */

/** @type {View} */
export function members(main, params, signal) {
  const [subtitle, list, adding] = [h('span'), h('div', {}, h('p', { class: 'loading' }, 'Loading…')), h('div', { class: 'stack' })];
  const distances = h('div');
  const isAdding = params.has('add') && isRoot();
  fill(main,
    heading('Members', subtitle, isRoot() && !isAdding && h('a', { class: 'button primary', href: link('members', { add: true }) }, 'Add a member')),
    adding, card('All members', list), distances);
  subscribe(signal, () => {
    if (!live.cluster) return;
    refresh(subtitle, sentence(live.cluster.description));
    refresh(list, table(['Name', 'State', 'Clients', 'Peers', 'Version', ''], live.cluster.members.map((member) => [
      [h('strong', {}, member.name), h('small', { class: 'muted key block' }, member.id)],
      [badge(member.state, STATE_TONES[member.state]), member.preferred_leader && h('small', { class: 'muted block' }, 'preferred leader')],
      h('code', {}, member.client_url || '–'),
      h('code', {}, member.peer_address),
      member.version ?? '–',
      actions(member),
    ])));
    refresh(distances, roundTrips(live.cluster.members));
    if (isAdding && !adding.hasChildNodes()) fill(adding, addMember(live.cluster));
  });
}

/**
 * @param {Member[]} all
 * @returns {Child} a table with the time from each member to each voter
 */
function roundTrips(all) {
  if (!all.some((it) => it.round_trips)) return null;
  const voters = all.filter((it) => it.role === 'voter');
  /** @type {(ms: number | null | undefined) => string} */
  const show = (ms) => (typeof ms === 'number' ? latency(ms).join(' ') : '–');
  return card('Round trips', table(['From', 'To a majority', ...voters.map((it) => `To ${it.name}`)], all.map(({ name, round_trips: trips }) => [
    h('strong', {}, name),
    h('strong', {}, show(trips?.majority_ms)),
    ...voters.map((voter) => show(trips?.voters_ms[voter.id])),
  ])));
}

/**
 * @param {Member} member
 * @returns {Child}
 */
function actions(member) {
  const { id, name, role, state } = member;
  const path = `/v1/cluster/members/${id}`;
  const isTemporary = () => {
    const preferred = live.cluster?.members.filter((it) => it.preferred_leader) ?? [];
    return preferred.length > 0 && preferred.every((it) => it.id !== id);
  };
  /** @type {(label: string, title: string, body: () => Child[], request: () => Promise<unknown>, done: string) => HTMLElement} */
  const action = (label, title, body, request, done) => button(label, () => ask(title, {
    body: body(), label, tone: label === 'Remove' ? 'danger' : 'primary', action: () => request().then(() => toast(done)),
  }), { class: 'small', 'aria-label': `${label}: ${name}` });
  return [
    state === 'follower' && may('admin', { prefix: '' }) && action('Make leader', `Make ${name} the leader?`,
      () => [h('p', {}, 'Writes wait for a moment while the leadership moves. No data changes.'),
        isTemporary() && notice('info', 'The leadership will return to a preferred leader. To move it permanently, change the setting preferred-leaders.')],
      () => call('POST', '/v1/cluster/leader/transfer', { json: { to: id } }), `${name} is the leader.`),
    role === 'learner' && isRoot() && action('Promote', `Make ${name} a voter?`, () => [consequence('POST', `${path}/promote`)],
      () => call('POST', `${path}/promote`), `${name} is a voter.`),
    isRoot() && action('Remove', `Remove ${name} from the cluster?`, () => [
      role === 'voter' ? consequence('DELETE', path) : notice('info', `${name} has no vote, so the quorum does not change.`),
      h('p', {}, state === 'leader' && 'It is the leader, and hands the leadership over first. ',
        `Its process exits, and its clients must use another member. To maintain the machine, stop ${name} instead.`),
      name === live.cluster?.node && h('p', {}, 'This console runs on it, so continue on another member afterwards.'),
    ], () => call('DELETE', path), `Removed ${name}.`),
  ];
}

/**
 * Asks the node whether it would make a change, and how many failures the cluster would then tolerate.
 * @param {string} method
 * @param {string} path
 * @returns {HTMLElement}
 */
function consequence(method, path) {
  return loading(async () => {
    /** @type {Pick<Cluster, 'quorum'>} */
    const { quorum: { voters, reachable, margin } } = await call(method, path, { query: { dry_run: true } });
    const facts = `Afterwards the cluster has ${count(voters, 'voter')}, and ${reachable} of them ${reachable === 1 ? 'works' : 'work'}. `;
    if (margin === null) return notice('bad', facts, h('strong', {}, 'That is no quorum, so the change waits until the member works.'));
    if (margin === 0) return notice('warn', facts, h('strong', {}, 'If one more fails, the cluster stops.'));
    return notice('good', facts, h('strong', {}, `It can lose ${margin} more.`));
  });
}

/**
 * Shows the command that starts a new member.
 * @param {Cluster} cluster
 * @returns {Child}
 */
function addMember({ members: known, certificate }) {
  const names = new Set(known.map((it) => it.name));
  const stem = known.at(-1)?.name.match(/^(.*?)\d+$/)?.[1] ?? 'n';
  let number = known.length + 1;
  while (names.has(stem + number)) number += 1;
  // Members on loopback addresses can only reach another node on their own machine.
  const isLocal = known.every((it) => /^(127\.|localhost:|\[::1\])/.test(it.peer_address));
  const lastPort = Math.max(...known.map((it) => Number(it.peer_address.split(':').at(-1))));
  const name = input({ value: stem + number, required: true });
  const host = input({ value: isLocal && '127.0.0.1', placeholder: '10.0.0.4', required: true });
  const port = input({ type: 'number', min: 1, max: 65_534, value: isLocal ? lastPort + 9 : 7480 });
  const learner = input({ type: 'checkbox' });
  const [output, tokenNote] = [h('div', { class: 'stack' }), h('div')];
  let token = '';

  const address = (/** @type {number} */ offset) => {
    const text = host.value.trim() || 'HOST';
    return `${text.includes(':') && !text.startsWith('[') ? `[${text}]` : text}:${Number(port.value) + offset}`;
  };
  const draw = () => {
    const words = ['remex', 'serve', '--name', name.value, '--data-dir', `./remex-data-${name.value}`, '--listen', address(0), '--peer-listen', address(1),
      '--join', known.filter((it) => it.state !== 'pending').map((it) => it.peer_address).join(',')];
    if (learner.checked) words.splice(-2, 2, '--wait');
    fill(output,
      h('p', {}, `Run this on ${isLocal ? 'this machine, because the members listen on loopback addresses' : 'the new machine'}:`),
      command((token && `REMEX_JOIN_TOKEN=${quote(token)} `) + words.map(quote).join(' ')),
      learner.checked
        ? form({ body: [h('p', {}, 'Once it waits, add it:')], label: 'Add the learner', action: addLearner })
        : h('p', { class: 'muted' }, 'The node appears below, copies the data, and becomes a voter once it has caught up.',
          !certificate && ' If the members use --peer-secret-file, add that option with a copy of the file.'));
  };
  const addLearner = async () => {
    await call('POST', '/v1/cluster/members', { json: { peer_url: address(1), name: name.value, role: 'learner' } });
    toast(`Added ${name.value}.`);
  };
  const createToken = async () => {
    const created = /** @type {{token: string, expires: string}} */ (await call('POST', '/v1/cluster/join-tokens'));
    token = created.token;
    fill(tokenNote, notice('info', 'The command contains a secret token, which admits nodes until ', time(created.expires), '.'));
    draw();
  };
  if (certificate) {
    fill(tokenNote, notice('warn', h('p', {}, 'The cluster uses TLS, so the new node needs a join token to get its certificate.'),
      button('Create a join token', createToken, { class: 'primary' })));
  }
  name.oninput = host.oninput = port.oninput = learner.oninput = draw;
  draw();
  return card('Add a member', h('div', { class: 'stack' },
    h('div', { class: 'inline' }, field('Name', name), field('Address of the new machine', host), field('Port for clients', port)),
    // A node gets its certificate only when it joins by itself.
    !certificate && field('As a learner, which serves reads and has no vote', learner),
    tokenNote, output), h('a', { class: 'button', href: link('members') }, 'Close'));
}
