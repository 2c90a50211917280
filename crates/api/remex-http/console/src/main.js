// The frame of the console: login, navigation, and the choice of the view for the URL.

import { hasStatus, hasToken, reads, relay } from './api.js';
import { display } from './bytes.js';
import { connect, hasQuorum, health, live, subscribe } from './cluster.js';
import { fill, h, icon, refresh, set } from './dom.js';
import { count, duration } from './format.js';
import { current, link, redraw } from './route.js';
import { identify, isRoot, logOut, session } from './session.js';
import { announce, button, empty, heading, notice, problem, toasts } from './ui.js';
import { audit } from './views/audit.js';
import { changes } from './views/changes.js';
import { history } from './views/history.js';
import { keys } from './views/keys.js';
import { kubernetes } from './views/kubernetes.js';
import { leases } from './views/leases.js';
import { login } from './views/login.js';
import { members } from './views/members.js';
import { overview } from './views/overview.js';
import { settings } from './views/settings.js';
import { snapshot } from './views/snapshot.js';
import { users } from './views/users.js';

/** @import {Child, Icon} from './dom.js' */
/** @import {View} from './route.js' */
/** @import {Mirror} from './wire.js' */

/** @type {{name: Icon, title: string, view: View, group?: string, needsRoot?: boolean}[]} */
const PAGES = [
  { name: 'overview', title: 'Overview', view: overview },
  { name: 'keys', title: 'Keys', view: keys },
  { name: 'history', title: 'History', view: history },
  { name: 'kubernetes', title: 'Kubernetes', view: kubernetes },
  { name: 'live', title: 'Live changes', view: changes },
  { name: 'members', title: 'Members', view: members, group: 'Administration' },
  { name: 'leases', title: 'Leases and locks', view: leases },
  { name: 'users', title: 'Users and tokens', view: users },
  { name: 'audit', title: 'Audit log', view: audit, needsRoot: true },
  { name: 'settings', title: 'Settings', view: settings },
  { name: 'snapshot', title: 'Backups', view: snapshot, needsRoot: true },
];

const THEME = 'remex.theme';

/** Aborts when the frame is replaced. */
let frame = new AbortController();

/**
 * Replaces the whole page.
 * @param {...Child} content
 * @returns {AbortSignal}
 */
function replace(...content) {
  frame.abort();
  frame = new AbortController();
  connect(false);
  fill(document.body, ...content, toasts);
  return frame.signal;
}

/** @returns {HTMLElement} */
function brand() {
  return h('div', { class: 'brand' }, h('img', { src: 'icon.svg', alt: '' }), 'Remex');
}

/** @returns {void} */
function switchTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (document.documentElement.dataset.theme ?? system) === 'dark' ? 'light' : 'dark';
  if (next === system) localStorage.removeItem(THEME);
  else localStorage.setItem(THEME, next);
  set(document.documentElement, { 'data-theme': localStorage.getItem(THEME) });
}

/**
 * Explains that the node of this page is down, and links to the other members.
 * @returns {Child}
 */
function lostConnection() {
  if (relay.commandOptions !== null) {
    return notice('bad', h('p', {}, h('strong', {}, 'No node responds, or ', h('code', {}, 'remex console'), ' has ended.'),
      ' This page may be out of date. It reconnects by itself, but a new start of the command has a new link.'));
  }
  const others = live.cluster?.members.filter((it) => it.name !== live.cluster?.node && /^https?:\/\//.test(it.client_url)) ?? [];
  return notice('bad',
    h('p', {}, h('strong', {}, `${live.cluster?.node ?? 'The node'} does not respond.`), ' This page may be out of date, and reconnects by itself.'),
    others.length > 0 && h('p', {}, 'Open the console of another member: ',
      others.flatMap((it, index) => [index > 0 && ', ', h('a', { href: `${it.client_url.replace(/\/$/, '')}/console/` }, it.name)])));
}

/**
 * @param {boolean} areStale
 * @returns {void}
 */
function setStaleReads(areStale) {
  reads.areStale = areStale;
  dispatchEvent(new Event('reread'));
  redraw();
}

/** @returns {Child} */
function lostQuorum() {
  return notice('warn',
    h('p', {}, h('strong', {}, 'The cluster has no quorum,'), ' so nothing can be changed. The ', h('a', { href: link('overview') }, 'overview'), ' says what to do.'),
    reads.areStale ? h('p', {}, `This is the data of ${live.cluster?.node}, which may lack the newest writes.`)
      : button(`Read what ${live.cluster?.node} has`, () => setStaleReads(true)));
}

/** @type {Record<string, string>} */
const MIRROR_STATES = {
  in_sync: 'In sync',
  behind: 'Catching up',
  copying: 'Copying the keys',
  failing: 'Cannot follow etcd',
  stopped: 'No importer runs',
  diverged: 'Stopped, because etcd was restored or replaced',
};

/**
 * Says on every page that the data is a copy, and how old it is.
 * @param {Mirror} mirror
 * @returns {Child}
 */
function showMirror({ state, source, read_only, revision, lag_revisions, lag_ms, gaps }) {
  const lacking = lag_revisions > 0 && revision > 0 && ` and ${count(lag_revisions, 'revision')}`;
  return notice(state === 'in_sync' ? 'info' : state === 'diverged' ? 'bad' : 'warn',
    h('p', {}, h('strong', {}, read_only ? 'Read-only mirror' : 'Unfinished import'), ` of etcd at ${source.replaceAll(',', ', ')}. `,
      `${MIRROR_STATES[state] ?? state}: `, revision > 0 ? `revision ${revision}` : 'no complete copy', `, lag ${duration(lag_ms)}`, lacking, '.'),
    gaps.length > 0 && h('p', {}, `The history has ${count(gaps.length, 'gap')}, `, gaps.length > 1 && 'the last one ',
      `between the revisions ${gaps.at(-1)?.after} and ${gaps.at(-1)?.before}.`));
}

/** @returns {void} */
function showFrame() {
  const main = h('main', { tabindex: -1 });
  const [status, alert] = [h('a', { href: link('overview') }), h('div', { class: 'connection', role: 'alert' })];
  const mirror = h('aside', { class: 'mirror', 'aria-label': 'Mirror of etcd' });
  const pages = PAGES.filter((page) => !page.needsRoot || isRoot());
  const links = pages.map(({ name, title }) => h('a', { href: link(name) }, icon(name), title));
  const menu = button(icon('menu'), () => set(menu, { 'aria-expanded': String(menu.ariaExpanded !== 'true') }),
    { class: 'menu plain', 'aria-label': 'Menu', 'aria-expanded': 'false' });
  const signal = replace(
    h('header', { class: 'side' },
      button('Skip to the content', () => main.focus(), { class: 'skip' }),
      h('div', { class: 'side-top' }, brand(), status, menu),
      h('nav', { 'aria-label': 'Pages' }, pages.map(({ group }, index) => [group && h('span', {}, group), links[index]])),
      h('div', { class: 'side-end' },
        h('span', { class: 'muted' }, session.identity?.user ?? (hasToken() ? 'Token' : 'No login needed')),
        hasToken() && button('Log out', logOut, { class: 'small' }),
        button(icon('theme'), switchTheme, { class: 'plain', 'aria-label': 'Switch between light and dark' }))),
    h('div', { class: 'content' }, mirror, alert, main));

  subscribe(signal, () => {
    const { tone, text } = health();
    refresh(set(status, { class: `health ${tone}` }), text);
    refresh(alert, live.isLost ? lostConnection() : !hasQuorum() && current().view !== 'overview' && lostQuorum());
    refresh(mirror, !live.isLost && live.cluster?.mirror && showMirror(live.cluster.mirror));
    if (!hasQuorum() || !live.cluster?.leader || live.isLost) return;
    if (reads.areStale) setStaleReads(false);
    if (!session.isKnown) {
      session.isKnown = true;
      identify().then(() => session.identity && !signal.aborted && showFrame(), () => null);
    }
  });

  let [shown, visit] = ['', new AbortController()];
  const draw = () => {
    visit.abort();
    visit = new AbortController();
    const { view, params } = current();
    const page = pages.find((it) => it.name === view);
    const detail = params.get('key') || params.get('prefix');
    document.title = `${detail ? `${display(detail)} · ` : ''}${page?.title ?? 'Not found'} · Remex`;
    links.forEach((it, index) => set(it, { 'aria-current': pages[index] === page && 'page' }));
    set(menu, { 'aria-expanded': 'false' });
    if (view !== shown) {
      fill(main);
      scrollTo(0, 0);
    }
    if (page) page.view(main, params, AbortSignal.any([signal, visit.signal]));
    else fill(main, heading('Not found', ''), empty('This page does not exist, or needs the role root.'));
    if (shown && (view !== shown || document.activeElement === document.body)) main.focus({ preventScroll: true });
    shown = view;
  };
  addEventListener('hashchange', () => {
    document.querySelectorAll('dialog').forEach((it) => it.close());
    draw();
  }, { signal });
  addEventListener('redraw', draw, { signal });
  addEventListener('identity', (event) => start().then(/** @type {CustomEvent<() => void>} */ (event).detail), { signal });
  addEventListener('notice', (event) => announce(/** @type {CustomEvent<string>} */ (event).detail), { signal });
  addEventListener('unauthenticated', showLogin, { signal });
  document.addEventListener('visibilitychange', () => connect(!document.hidden), { signal });
  connect(true);
  draw();
}

/** @returns {void} */
function showLogin() {
  document.title = 'Log in · Remex';
  // The next user must not see what the last one was allowed to see.
  Object.assign(live, { cluster: null, samples: [], findings: null, happenings: [], isLost: false });
  replace(h('main', { class: 'gate' }, brand(), login(start)));
  document.querySelector('input')?.focus();
}

/** @returns {Promise<void>} */
async function start() {
  try {
    await identify();
    showFrame();
  } catch (error) {
    if (hasStatus(error, 401)) return showLogin();
    replace(h('main', { class: 'gate' }, brand(),
      h('div', { class: 'card stack' }, h('h1', {}, 'The console cannot start'), problem(error), button('Try again', start))));
  }
}

set(document.documentElement, { 'data-theme': localStorage.getItem(THEME) });
void start();
