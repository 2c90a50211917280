// The live picture of the cluster. Each node keeps its place on a ring, so that an election shows as a moving mark.

import { refresh, set, svg } from '../dom.js';
import { clip, count, short } from '../format.js';

/** @import {Cluster, Member} from '../wire.js' */

/** @type {Record<Member['state'], string>} */
export const STATE_TONES = { leader: 'accent', follower: 'good', learner: '', candidate: 'warn', repairing: 'warn', pending: '', down: 'bad' };

const [WIDTH, HEIGHT] = [400, 270];

/**
 * @param {number} index
 * @param {number} total
 * @returns {{x: number, y: number}}
 */
function place(index, total) {
  if (total === 1) return { x: WIDTH / 2, y: HEIGHT / 2 - 10 };
  if (total === 2) return { x: WIDTH / 2 + (index ? 100 : -100), y: HEIGHT / 2 - 10 };
  const angle = (2 * Math.PI * index) / total;
  const [middle, radius] = total === 3 ? [152, 100] : [128, 88];
  return { x: Math.round(WIDTH / 2 + 150 * Math.sin(angle)), y: Math.round(middle - radius * Math.cos(angle)) };
}

/**
 * @param {Member} member
 * @returns {string}
 */
function caption({ state, lag }) {
  return lag && (state === 'follower' || state === 'learner') ? `${state}, lag ${short(lag)}` : state;
}

/**
 * Drops the domain and then the beginning of a long name, because members usually differ at the end of their host names.
 * @param {string} name
 * @param {Member[]} members
 * @returns {string}
 */
function shortName(name, members) {
  const host = name.split('.')[0] ?? name;
  const text = name.length > 7 && members.filter((it) => it.name.split('.')[0] === host).length === 1 ? host : name;
  return text.length > 8 ? `…${text.slice(-7)}` : text;
}

/** @returns {{element: SVGElement, draw: (cluster: Cluster, isWriting: boolean) => void}} */
export function picture() {
  const [links, nodes, labels] = [svg('g'), svg('g'), svg('g')];
  const element = svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, class: 'picture', role: 'img', 'aria-label': 'The cluster' }, links, nodes, labels);

  /** @type {(cluster: Cluster, isWriting: boolean) => void} */
  const draw = ({ members, leader, term }, isWriting) => {
    const radius = members.length <= 3 ? 34 : members.length <= 6 ? 26 : 18;
    const placed = members.map((member, index) => ({ ...member, ...place(index, members.length) }));
    const from = placed.find((it) => it.id === leader);
    // The leader replicates to all others, and a candidate asks them for their votes.
    const sources = from ? [from] : placed.filter((it) => it.state === 'candidate');
    set(element, {
      class: `picture${isWriting ? ' writing' : ''}${members.length > 6 ? ' crowded' : ''}`,
      'aria-label': `Term ${term}, ${count(members.length, 'member')}: ${members.map((it) => `${it.name} ${caption(it)}`).join('; ')}`,
    });
    // The links and the nodes are animated, so they must not be replaced when only a figure changes.
    refresh(links, sources.map((source) => placed.filter((it) => it !== source).map(({ x, y, state }) =>
      svg('path', { class: `link ${state === 'down' ? 'down' : source.state}`, d: `M${source.x} ${source.y}L${x} ${y}` }))));
    refresh(nodes, placed.map(({ x, y, name, state }) => svg('g', { class: `node ${state}`, transform: `translate(${x} ${y})` },
      svg('title', {}, name),
      svg('circle', { class: 'halo', r: radius + 6 }),
      svg('circle', { class: 'body', r: radius }),
      svg('text', { class: name.length > 5 ? 'name long' : 'name', dy: '0.35em' }, shortName(name, members)))));
    refresh(labels,
      placed.map((it) => svg('text', { class: 'caption', x: it.x, y: it.y + radius + 20 }, clip(caption(it), 24))),
      svg('text', { class: 'term', x: 2, y: 14 }, from ? `term ${term}` : `term ${term}, no leader`));
  };
  return { element, draw };
}
