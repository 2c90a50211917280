// Users, roles and tokens. A user without the role root sees the own permissions and tokens.

import { call, get, setToken } from '../api.js';
import { fromText } from '../bytes.js';
import { fill, h } from '../dom.js';
import { accountName, time } from '../format.js';
import { ask, field, inform, input, select } from '../forms.js';
import { redraw } from '../route.js';
import { isRoot, session } from '../session.js';
import { account, badge, button, card, command, heading, loading, notice, pager, prose, row, table, toast } from '../ui.js';

/** @import {Child} from '../dom.js' */
/** @import {View} from '../route.js' */
/** @import {Permission, Role, Token, User} from '../wire.js' */

const PAGE = 100;

/**
 * Users and roles have `-` in the path and their name in the query, because browsers and proxies would change a name such as `..`.
 * @type {(...segments: string[]) => string}
 */
const path = (...segments) => `/v1/auth/${segments.map(encodeURIComponent).join('/')}`;

/**
 * A button that opens a dialog, sends its request, and reads the page again.
 * @param {string} label
 * @param {string} title
 * @param {() => {body: Child[], send: () => Promise<unknown>}} create
 * @param {boolean} isDestructive
 * @returns {HTMLElement}
 */
function change(label, title, create, isDestructive = false) {
  return button(label, () => {
    const { body, send } = create();
    ask(isDestructive ? `${title}?` : title, {
      body,
      label: isDestructive ? label : 'Save',
      tone: isDestructive ? 'danger' : 'primary',
      action: () => send().then(redraw),
    });
  }, { class: 'small', 'aria-label': title.startsWith(label) ? title : `${label}: ${title}` });
}

/**
 * Like `change`, for a request that takes something away.
 * @param {string} label
 * @param {string} title
 * @param {() => {body: Child[], send: () => Promise<unknown>}} create
 * @returns {HTMLElement}
 */
function removal(label, title, create) {
  return change(label, title, create, true);
}

/**
 * A table that draws its rows in pages.
 * @template T
 * @param {string[]} columns
 * @param {T[]} items
 * @param {(item: T) => Child[]} cells
 * @returns {Promise<Child>}
 */
async function longTable(columns, items, cells) {
  const element = table(columns);
  const more = await pager('Show more', async (cursor) => {
    const end = Number(cursor) + PAGE;
    element.tBodies[0]?.append(...items.slice(end - PAGE, end).map((it) => row(columns, cells(it))));
    return end < items.length ? String(end) : null;
  });
  return items.length > 0 ? [element, more] : h('p', { class: 'muted' }, 'None yet.');
}

/**
 * @param {string} token
 * @returns {HTMLDialogElement}
 */
function showSecret(token) {
  return inform('The new token', notice('warn', 'Copy it now. The cluster stores only its hash, and cannot show it again.'), command(token));
}

/** @type {View} */
export function users(main, _params, signal) {
  fill(main, heading('Users and tokens', 'Roles grant access to keys, and tokens identify users'), loading(async () => {
    const { tokens } = /** @type {{tokens: Token[]}} */ (await get(path('tokens'), {}, signal));
    if (!isRoot()) return [ownAccess(), card('Your tokens', await tokenTable(tokens))];
    const [{ users: all }, { roles }] = /** @type {[{users: User[]}, {roles: Role[]}]} */ (
      await Promise.all([get(path('users'), {}, signal), get(path('roles'), {}, signal)]));
    return [
      !session.hasUsers && notice('info', h('p', {}, h('strong', {}, 'Users are not enabled,'), ' so the cluster allows every request.'), enableButton()),
      card('Users', await longTable(['Name', 'Roles', 'Password', ''], all, (it) => userCells(it, roles)), addUser(roles)),
      card('Roles', await longTable(['Name', 'Permissions', ''], roles, roleCells), addRole()),
      card('Tokens', await tokenTable(tokens), all.length > 0 && createToken(all)),
    ];
  }));
}

/** @returns {HTMLElement} */
function ownAccess() {
  const { user = '', roles = [], permissions = [] } = session.identity ?? {};
  return card(`Access of ${accountName(user)}`, h('div', { class: 'stack' },
    h('div', { class: 'actions' }, 'Roles:', roles.length > 0 ? roles.map((it) => badge(accountName(it))) : ' none'),
    h('ul', {}, permissions.map((it) => h('li', {}, prose(it.description))))),
  change('Change password', 'Change password and log out', () => {
    const [old, next] = ['current-password', 'new-password'].map((autocomplete) => input({ type: 'password', autocomplete, required: true }));
    return {
      body: [old && field('Current password', old), next && field('New password', next, 'At least 8 bytes. It ends all your logins.')],
      send: () => call('PUT', path('users', '-', 'password'), { query: { user_name: fromText(user) }, json: { current_password: old?.value, password: next?.value } }),
    };
  }));
}

/** @returns {HTMLElement} */
function enableButton() {
  return button('Enable users', () => ask('Enable users?', {
    body: [h('p', {}, 'From then on every request needs a token, so clients without one stop working. You get a token of the user root.')],
    label: 'Enable',
    tone: 'danger',
    async action() {
      const { token } = /** @type {{token?: string}} */ (await call('POST', path('enable')));
      if (token) setToken(token);
      dispatchEvent(new CustomEvent('identity', { detail: () => token && showSecret(token) }));
    },
  }));
}

/**
 * @param {Role[]} roles
 * @param {string[]} granted
 * @returns {{element: HTMLElement, chosen: () => string[]}}
 */
function roleChoice(roles, granted) {
  const boxes = roles.map(({ name }) => input({ type: 'checkbox', value: name, checked: granted.includes(name) }));
  return {
    element: h('fieldset', { class: 'scroll' }, h('legend', {}, 'Roles'), boxes.map((box) => field(accountName(box.value), box))),
    chosen: () => boxes.filter((it) => it.checked).map((it) => it.value),
  };
}

/**
 * @param {Role[]} roles
 * @returns {HTMLElement}
 */
function addUser(roles) {
  return change('Add a user', 'Add a user', () => {
    const [name, password, choice] = [input({ required: true }), input({ type: 'password', autocomplete: 'new-password' }), roleChoice(roles, [])];
    return {
      body: [field('Name', name), field('Password', password, 'At least 8 bytes. Leave it empty for a program, which uses a token.'), choice.element],
      send: () => call('POST', path('users'), { json: { name: name.value.trim(), password: password.value || undefined, roles: choice.chosen() } }),
    };
  });
}

/**
 * @param {User} user
 * @param {Role[]} roles
 * @returns {Child[]}
 */
function userCells({ name, roles: granted, has_password: hasPassword }, roles) {
  const badges = h('span', { class: 'actions account' }, granted.map((it) => badge(accountName(it))));
  return [h('strong', {}, account(name)), badges, hasPassword ? 'yes' : 'no', [
    change('Roles', `Roles of ${accountName(name)}`, () => {
      const choice = roleChoice(roles, granted);
      /** @type {(method: string, role: string) => Promise<unknown>} */
      const setRole = (method, role) => call(method, path('users', '-', 'roles', '-'), { query: { user_name: fromText(name), role_name: fromText(role) } });
      const send = async () => {
        for (const role of choice.chosen().filter((it) => !granted.includes(it))) await setRole('PUT', role);
        for (const role of granted.filter((it) => !choice.chosen().includes(it))) await setRole('DELETE', role);
      };
      return { body: [choice.element], send };
    }),
    change('Password', `Password of ${accountName(name)}`, () => {
      const password = input({ type: 'password', autocomplete: 'new-password', required: true });
      return {
        body: [field('New password', password, 'At least 8 bytes. It ends all logins of this user.')],
        send: () => call('PUT', path('users', '-', 'password'), { query: { user_name: fromText(name) }, json: { password: password.value } }).then(() => toast('Saved the password.')),
      };
    }),
    removal('Remove', `Remove the user ${accountName(name)}`, () => ({
      body: [h('p', {}, 'This revokes all tokens of the user, and ends its watches, sessions and locks. Its keys stay.')],
      send: () => call('DELETE', path('users', '-'), { query: { user_name: fromText(name) } }),
    })),
  ]];
}

/** @returns {HTMLElement} */
function addRole() {
  return change('Add a role', 'Add a role', () => {
    const name = input({ required: true });
    return { body: [field('Name', name)], send: () => call('POST', path('roles'), { json: { name: name.value.trim() } }) };
  });
}

/**
 * @param {Role} role
 * @returns {Child[]}
 */
function roleCells({ name, permissions }) {
  if (name === 'root') return [h('strong', {}, account(name)), 'everything', null];
  const showPermission = (/** @type {Permission} */ { description, ...json }) => h('div', { class: 'permission' }, prose(description),
    removal('Revoke', `Revoke ${description.replaceAll('`', '')} from ${accountName(name)}`, () => ({
      body: [h('p', {}, 'Watches that need this permission end at once.')],
      send: () => call('POST', path('roles', '-', 'revoke'), { query: { role_name: fromText(name) }, json }),
    })));
  return [h('strong', {}, account(name)), permissions.length > 0 ? permissions.map(showPermission) : 'none', [
    change('Grant', `Grant a permission to ${accountName(name)}`, () => {
      const [verb, kind, target] = [select(['read', 'read,write', 'write', 'admin']), select(['prefix', 'key']), input({ class: 'key' })];
      return {
        body: [h('div', { class: 'inline' }, field('Access', verb), field('On', kind)), field('Name', target, 'An empty prefix means all keys.')],
        send: () => call('POST', path('roles', '-', 'grant'), { query: { role_name: fromText(name) }, json: { verb: verb.value, [kind.value]: target.value } }),
      };
    }),
    removal('Remove', `Remove the role ${accountName(name)}`, () => ({
      body: [h('p', {}, 'Its users lose these permissions at once.')],
      send: () => call('DELETE', path('roles', '-'), { query: { role_name: fromText(name) } }),
    })),
  ]];
}

/**
 * @param {User[]} all
 * @returns {HTMLElement}
 */
function createToken(all) {
  return change('Create a token', 'Create a token', () => {
    const [user, ttl] = [select(all.map((it) => it.name), undefined, accountName), input({ value: '90d', required: true })];
    const send = async () => showSecret(/** @type {{token: string}} */ (await call('POST', path('tokens'), { json: { user: user.value, ttl: ttl.value } })).token);
    return { body: [field('User', user), field('Valid for', ttl)], send };
  });
}

/**
 * @param {Token[]} tokens
 * @returns {Promise<Child>}
 */
function tokenTable(tokens) {
  const sorted = tokens.toSorted((a, b) => Date.parse(b.created) - Date.parse(a.created));
  return longTable(['Id', 'User', 'Created', 'Expires', ''], sorted, ({ id, user, created, expires, login }) => {
    const isOwn = id === session.identity?.token?.id;
    return [
      [h('code', {}, id), ' ', isOwn ? badge('this tab', 'accent') : login && badge('login')], account(user), time(created), time(expires),
      removal('Revoke', `Revoke the token ${id}`, () => ({
        body: [h('p', {}, isOwn ? 'This logs you out.' : `The client of ${accountName(user)} that uses this token stops working at once.`)],
        send: () => call('DELETE', path('tokens', id)),
      })),
    ];
  });
}
