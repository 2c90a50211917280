// The login, with a password or a token.

import { ApiError, call, get, hasStatus, hasToken, setToken } from '../api.js';
import { fill, h } from '../dom.js';
import { field, form, input } from '../forms.js';
import { button, notice } from '../ui.js';

/**
 * @param {() => Promise<void>} enter
 * @returns {HTMLElement}
 */
export function login(enter) {
  const hasEnded = hasToken();
  setToken(null);
  const user = input({ autocomplete: 'username', required: true });
  const password = input({ type: 'password', autocomplete: 'current-password', required: true });
  const token = input({ type: 'password', required: true });
  const [body, state] = [h('div'), h('div')];
  const switchTo = (/** @type {HTMLElement} */ next) => fill(body, next).querySelector('input')?.focus();

  const withPassword = form({
    body: [field('User', user), field('Password', password)],
    label: 'Log in',
    others: button('Use a token', () => switchTo(withToken), { class: 'plain' }),
    async action() {
      const logIn = (/** @type {string} */ name) => call('POST', '/v1/auth/login', { json: { user: name, password: password.value } });
      const issued = await logIn(user.value).catch((error) => {
        // Spaces around a name can be part of it, but usually come from pasting.
        if (user.value === user.value.trim()) throw error;
        return logIn(user.value.trim());
      });
      setToken(/** @type {{token: string}} */ (issued).token);
      await enter();
    },
  });
  const withToken = form({
    body: [field('Token', token, 'From remex auth login or remex auth token create. A token also works without a quorum.')],
    label: 'Log in',
    others: button('Use a password', () => switchTo(withPassword), { class: 'plain' }),
    async action() {
      if (!/^[!-~]+$/.test(token.value.trim())) throw new Error('a token has no spaces and only ASCII characters');
      setToken(token.value.trim());
      await get('/v1/cluster').catch((error) => {
        setToken(null);
        throw hasStatus(error, 401) ? new ApiError(401, { detail: 'this token is unknown or has expired' }) : error;
      });
      await enter();
    },
  });

  // This check needs no login.
  get('/readyz/leader').catch((error) => hasStatus(error, 503) && fill(state, notice('bad',
    h('p', {}, h('strong', {}, 'The cluster has no leader.'), ' A password works again once a majority of the members runs. ',
      'Until then, log in with a token to see which members are down.'))));

  return h('div', { class: 'card stack' },
    h('h1', {}, 'Log in'),
    hasEnded && notice('info', 'Your login has ended. Unsaved edits are still here when you log in again.'),
    state, fill(body, withPassword));
}
