import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { after, before, test } from 'node:test';
import { gzipSync } from 'node:zlib';

import { assertAccessible, click, launch, NARROW, openFor, sees, visit } from './browser.js';
import { Cluster, until } from './cluster.js';
import { addHostile, addNormal, addUsers, CONTROLS, HTML, PASSWORD } from './data.js';

const OWN_NAMES = ['kettle', 'remex.default.svc', 'store.example'];

let [browser, open, secured, proxy] = [];
before(async () => {
  const options = ['--allow-host', 'store.example'];
  [browser, open, secured] = await Promise.all([launch([...OWN_NAMES, 'other.example']), Cluster.start(1, options), Cluster.start(1, options)]);
  await addNormal(secured, await addUsers(secured));
  writeFileSync(`${open.directory}/users`, 'ada:{PLAIN}hidden');
  proxy = await open.startNginx(`
    location / { proxy_pass ${open.url}; }
    location /store/ { proxy_pass ${open.url}/; }
    location /basic/ { proxy_pass ${secured.url}/; auth_basic store; auth_basic_user_file users; }`);
});
after(() => Promise.all([browser.close(), open.stop(), secured.stop()]));

async function logIn(page, password = PASSWORD) {
  await page.getByLabel('User').fill('deploy');
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

async function create(page, key) {
  await page.getByLabel('Key', { exact: true }).fill(key);
  await page.getByLabel('Value', { exact: true }).fill('true');
  await click(page, 'Save');
}

test('the program serves exactly the source, with a strict policy, in less than 200 kB', async () => {
  const source = new URL('../src/', import.meta.url);
  let bytes = 0;
  for (const name of readdirSync(source, { recursive: true }).filter((it) => it.includes('.') && it !== 'wire.js')) {
    const response = await fetch(`${secured.url}/console/${name}`);
    const body = await response.text();
    assert.equal(body, readFileSync(new URL(name, source), 'utf8'), name);
    assert.match(response.headers.get('Content-Security-Policy'), /^default-src 'none'; script-src 'self'; .*frame-ancestors 'none'/);
    bytes += gzipSync(body).length;
  }
  assert.ok(bytes < 200_000, `${bytes} bytes`);
  assert.equal((await fetch(`${secured.url}/console`)).url, `${secured.url}/console/`);
});

test('a user logs in, and sees only what the permissions allow', async (t) => {
  const { page } = await openFor(t, browser, secured.url, { view: 'keys' });
  await logIn(page, 'a wrong password');
  await sees(page.getByRole('alert'), /password/i);
  await assertAccessible(page);
  await logIn(page);
  await sees(page.locator('.detail tbody a'), /^flags\/\nshop\/$/);
  assert.deepEqual(await page.locator('.tree a').allTextContents(), ['flags/', 'shop/']);
  assert.doesNotMatch(await page.locator('body').textContent(), /registry|services|Audit log|Backups/);

  await visit(page, 'keys?key=flags/dark-checkout');
  await sees(page.locator('.value'), 'percent');
  assert.doesNotMatch(await page.locator('.detail').textContent(), /Edit|Delete/);
  for (const view of ['keys?key=services/api/10.0.0.7', 'history?prefix=services/', 'leases?lock=jobs/reindex']) {
    await visit(page, view);
    await sees(page.locator('main [role=alert]'), /deploy/);
    assert.doesNotMatch(await page.locator('main').textContent(), /8080|worker-2/);
  }

  const logins = async () => (await secured.call('GET', '/v1/auth/tokens')).tokens.filter((it) => it.login).length;
  const before = await logins();
  await click(page, 'Log out');
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  assert.equal(await logins(), before - 1);
});

test('a user with ranges sees their keys and changes', async (t) => {
  await secured.call('POST', '/v1/auth/roles', { name: 'ranges' });
  for (const [start, end] of [['part/b', 'part/d'], ['part/c', 'part/e']]) {
    await secured.call('POST', '/v1/auth/roles/ranges/grant', { verb: 'read', start, end });
  }
  await secured.call('POST', '/v1/auth/users', { name: 'ranges', roles: ['ranges'] });
  for (const name of 'abcde') await secured.put(`part/${name}`, '1');
  const { token } = await secured.call('POST', '/v1/auth/tokens', { user: 'ranges' });
  const { page } = await openFor(t, browser, secured.url, { view: 'keys', token });
  await sees(page.locator('.detail tbody a'), /^part\/b\npart\/c\npart\/d$/);
  await visit(page, 'live');
  await until('the watch', () => secured.put('part/d', '2').then(() => page.locator('tbody tr').count()));
});

test('an ended login keeps the edited text', async (t) => {
  const { page } = await openFor(t, browser, secured.url, { view: 'keys?key=shop/regions/eu-west&edit' });
  await logIn(page);
  await page.getByLabel('Value', { exact: true }).fill('{"weight": 70}');
  await secured.call('PUT', '/v1/auth/users/deploy/password', { password: PASSWORD });
  await sees(page.locator('main'), 'Your login has ended');
  await logIn(page);
  await click(page, 'Save');
  await sees(page.locator('.toast'), 'Saved');
  assert.equal(await secured.get('shop/regions/eu-west'), '{"weight":70}');
});

test('HTML and control characters in keys, values and names stay text', async (t) => {
  const views = await addHostile(open);
  const { page } = await openFor(t, browser, open.url, NARROW);
  const assertText = async () => {
    await sees(page.locator('main'), '<img src=x onerror=alert(1)>');
    assert.equal(await page.locator('main img, main script').count(), 0, page.url());
    assert.doesNotMatch(await page.locator('body').textContent() + await page.title(), /[^\P{Cc}\n\t]|\u202e/u, page.url());
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), page.url());
  };
  for (const view of views) {
    await visit(page, view);
    await assertText();
  }
  await visit(page, 'live');
  await until('the watch', () => open.putBytes(HTML + CONTROLS, CONTROLS).then(() => page.locator('tbody tr').count()));
  await assertText();
  await sees(page.locator('tbody'), '\\x1b[31m\\x07\\u202etxt.exe');
});

test('the console works on every host name of the node', async (t) => {
  for (const name of ['localhost', ...OWN_NAMES]) {
    const { page } = await openFor(t, browser, secured.url.replace('127.0.0.1', name), { view: 'keys?prefix=shop/&new' });
    await logIn(page);
    await create(page, `shop/hosts/${name}`);
    await sees(page.locator('.value'), 'true');
    await page.locator('.health:not(.idle, .bad)').waitFor();
  }
});

test('behind nginx, the console writes exactly the key that it shows', async (t) => {
  const origin = proxy.replace('127.0.0.1', 'store.example');
  const { page } = await openFor(t, browser, origin);
  const count = async () => (await open.call('GET', '/v1/kv')).count;
  const before = await count();
  for (const [prefix, key] of [['', '/default'], ['/store', '/service/pg/new'], ['/store', 'a//../b +%2F&?#']]) {
    await page.goto(`${origin}${prefix}/console/#/keys?new`);
    await create(page, key);
    await sees(page.locator('.value'), 'true');
    assert.equal(await open.get(key), 'true');
  }
  await click(page, 'Delete');
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await sees(page.locator('.detail'), 'This key does not exist');
  assert.equal(await count(), before + 2);
  await open.call('POST', '/v1/locks/%2Fjobs', { value: 'worker-9', ttl: '10m' });
  await visit(page, 'leases?lock=/jobs');
  await sees(page.locator('main'), 'worker-9');
  await visit(page, 'snapshot');
  await sees(page.locator('.command'), `backup.snapshot -e ${origin}/store`);
});

test('the browser needs the password of nginx only once, also with users', async (t) => {
  const origin = proxy.replace('127.0.0.1', 'store.example');
  const page = await browser.newPage();
  t.after(() => page.close());
  await page.goto(`${origin.replace('//', '//ada:hidden@')}/basic/livez`);
  await page.goto(`${origin}/basic/console/#/keys?prefix=shop/&new`);
  await logIn(page, 'a wrong password');
  await sees(page.getByRole('alert'), /password/i);
  await logIn(page);
  await create(page, 'shop//basic');
  await sees(page.locator('.value'), 'true');
  await page.locator('.health:not(.idle, .bad)').waitFor();
});

test('a name that another party could point at nginx cannot write', async (t) => {
  const { page } = await openFor(t, browser, proxy.replace('127.0.0.1', 'other.example'), { view: 'keys?new' });
  await create(page, 'forged/name');
  await sees(page.getByRole('alert'), 'REMEX_ALLOW_HOST=other.example');
});

test('a name that another party could point at loopback gets no data, but the remedy', async (t) => {
  const { page } = await openFor(t, browser, open.url.replace('127.0.0.1', 'other.example'));
  await sees(page.getByRole('alert'), 'REMEX_ALLOW_HOST=other.example');
});

test('another site can link to the console, but can neither frame it nor write', async (t) => {
  const site = createServer(({ url }, response) => response.setHeader('Content-Type', 'text/html').end(url === '/empty' ? '' : `
    <a href="${open.url}/console/#/keys">link</a><iframe src="${open.url}/console/"></iframe>`)).listen(0, '127.0.0.1');
  await once(site, 'listening');
  const page = await browser.newPage();
  t.after(() => page.close().then(() => site.close().closeAllConnections()));
  await page.goto(`http://other.example:${site.address().port}/`);
  assert.equal(await page.frames()[1].locator('script[src="main.js"]').count(), 0);

  const proxied = proxy.replace('127.0.0.1', 'store.example');
  const targets = [open.url, open.url.replace('127.0.0.1', 'kettle'), proxied];
  // Another port of an allowed host is another site, too.
  for (const [host, url] of [['store.example', proxied], ...targets.map((it) => ['other.example', it])]) {
    await page.goto(`http://${host}:${site.address().port}/empty`);
    await page.evaluate((node) => Promise.allSettled([
      fetch(`${node}/v1/batch`, { method: 'POST', mode: 'no-cors', body: '[{"put":{"key":"forged/simple","value":1}}]' }),
      fetch(`${node}/v1/kv/forged/header`, { method: 'PUT', body: '1', headers: { 'Remex-Same-Origin': '1' } }),
    ]), url);
  }
  assert.deepEqual((await open.call('GET', '/v1/kv?prefix=forged/')).items, []);
  await page.goto(`http://other.example:${site.address().port}/`);
  await click(page, 'link');
  await page.getByRole('heading', { name: 'Keys', exact: true }).waitFor();
});

test('names of users and roles stay text, also behind a proxy', async (t) => {
  const [user, role] = ['<b>Jürgen</b>/../a+b&c', '..'];
  await open.call('POST', '/v1/auth/roles', { name: role });
  await open.call('POST', '/v1/auth/users', { name: user, roles: [role] });
  const origin = proxy.replace('127.0.0.1', 'store.example');
  const { page } = await openFor(t, browser, origin);
  await page.goto(`${origin}/store/console/#/users`);
  const dialog = page.getByRole('dialog');
  await click(page, `Roles of ${user}`);
  await dialog.getByLabel(role).uncheck();
  await click(dialog, 'Save');
  await dialog.waitFor({ state: 'hidden' });
  assert.deepEqual((await open.call('GET', `/v1/auth/users/${encodeURIComponent(user)}`)).roles, []);
  await sees(page.locator('main'), user);
});

test('a name keeps its spaces and backticks, and a long one hides no button', async (t) => {
  const long = 'n'.repeat(255);
  await secured.call('POST', '/v1/auth/roles', { name: long });
  for (const name of ['root ', 'a`b', long]) await secured.call('POST', '/v1/auth/users', { name, roles: [long] });
  const { page } = await openFor(t, browser, secured.url, { view: 'users', token: secured.token });
  await sees(page.locator('td'), /"root\s"/);
  const { x, width } = await page.getByRole('button', { name: `Remove the user ${long}` }).boundingBox();
  assert.ok(x + width <= page.viewportSize().width);
  await visit(page, 'audit');
  await sees(page.locator('.quoted'), 'a`b');
});
