import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { after, before, test } from 'node:test';

import { latency, spellSetting } from '../src/format.js';
import { assertAccessible, click, launch, NARROW, openFor, sees, visit, WIDE } from './browser.js';
import { Cluster, PROGRAM } from './cluster.js';
import { addNormal, addUsers, VIEWS } from './data.js';

let [browser, cluster, deploy] = [];
before(async () => {
  [browser, cluster] = await Promise.all([launch(), Cluster.start(1)]);
  deploy = await addUsers(cluster);
  await addNormal(cluster, deploy);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

const openView = (t, view, options) => openFor(t, browser, cluster.url, { view, token: cluster.token, ...options });

for (const [look, options] of Object.entries({ 'wide and light': WIDE, 'at 360 px and dark': { ...NARROW, colorScheme: 'dark' } })) {
  test(`every view is accessible, ${look}`, async (t) => {
    const { page } = await openView(t, '', options);
    for (const view of VIEWS) {
      await visit(page, view);
      assert.deepEqual(await page.locator('main [role=alert]').allTextContents(), [], view);
      await assertAccessible(page);
    }
  });
}

test('a lock shows its holder, and revoking its lease frees it', async (t) => {
  const { lease } = await cluster.call('POST', '/v1/locks/shop/migrate', { ttl: '10m', value: 'host-7' }, deploy);
  const { page } = await openView(t, 'leases');
  await sees(page.getByRole('row', { name: /^shop\/migrate / }), 'deploy host-7');
  await click(page, `Revoke the lease ${lease}`);
  await click(page.getByRole('dialog'), 'Revoke');
  await sees(page.locator('.toast'), 'Revoked');
  assert.equal((await cluster.call('GET', '/v1/locks/shop/migrate')).holder, null);
});

test('a role, a user and a token from the console work, and appear in the audit log', async (t) => {
  const { page } = await openView(t, 'users');
  const dialog = page.getByRole('dialog');
  const save = async (opener, fill) => {
    await click(page, opener);
    await fill();
    await click(dialog, 'Save');
  };
  await save('Add a role', () => dialog.getByLabel('Name').fill('viewer'));
  await page.getByRole('row', { name: /^viewer/ }).waitFor();
  await save('Grant a permission to viewer', () => dialog.getByLabel('Name').fill('flags/'));
  await sees(page.getByRole('row', { name: /^viewer/ }), 'flags/');
  await save('Add a user', () => dialog.getByLabel('Name').fill('monitor').then(() => dialog.getByLabel('viewer').check()));
  await page.getByRole('row', { name: /^monitor/ }).waitFor();
  await save('Create a token', () => dialog.getByLabel('User').selectOption('monitor'));
  const token = await dialog.locator('code').textContent();
  assert.equal((await cluster.call('GET', '/v1/kv/flags/dark-checkout', undefined, token)).percent, 25);

  await visit(page, 'audit?filter=monitor');
  await sees(page.locator('tbody'), /token\.create.*user\.add/);
});

test('times and sizes have the units that people use', () => {
  assert.deepEqual([0.25, 999, 999.7, 5000].map((ms) => latency(ms).join(' ')), ['0.25 ms', '999 ms', '1 s', '5 s']);
  assert.deepEqual(['2160h', '90m', '1500ms', '0s'].map(spellSetting), ['90 days', '1 hour 30 minutes', '1 second 500 milliseconds', '0s']);
  assert.deepEqual(['1536KiB', '1025KiB', 'off'].map(spellSetting), ['1.5 MiB', '1025 KiB', 'off']);
});

test('a long text in a table does not break the words of other columns', async (t) => {
  await cluster.text('PUT', `/v1/settings/history-age?prefix=${'long/'.repeat(100)}`, '1h');
  const { page } = await openView(t, 'audit');
  assert.equal(await page.getByText('anonymous', { exact: true }).first().evaluate((it) => it.getClientRects().length), 1);
});

test('a setting changes, and the snapshot is complete', async (t) => {
  const { page } = await openView(t, 'settings');
  await click(page, 'Change history-age');
  await page.getByRole('textbox').fill('soon');
  await click(page, 'Save');
  await sees(page.getByRole('dialog').getByRole('alert'), 'not a valid value');
  await page.getByRole('textbox').fill('36h');
  await click(page, 'Save');
  await sees(page.getByRole('row', { name: /^history-age/ }), '1 day 12 hours');
  await sees(page.getByRole('row', { name: /^audit-age/ }), '90 days');
  await click(page, 'Change audit-age');
  await click(page, 'Save');
  await sees(page.locator('.toast'), 'Changed audit-age');
  await visit(page, 'audit?filter=audit-age');
  await sees(page.locator('tbody'), '90 days');

  await visit(page, 'snapshot');
  const [download] = await Promise.all([page.waitForEvent('download'), click(page, 'Download a snapshot')]);
  execFileSync(PROGRAM, ['snapshot', 'verify', await download.path()], { stdio: 'pipe' });
});

test('a failed backup appears with its cause, also on the overview', async (t) => {
  const to = `${cluster.directory}/backups`;
  await cluster.call('PUT', '/v1/backups/schedule', { to, at: '03:00', keep_daily: 7, keep_weekly: 1 });
  const { page } = await openView(t, 'snapshot');
  await sees(page.locator('main'), 'succeeded');
  await sees(page.locator('main'), /at 03:00 UTC .* 7 days and 1 week\./);
  rmSync(to, { recursive: true });
  writeFileSync(to, '');
  await click(page, 'Back up now');
  await sees(page.locator('main'), 'Not a directory');
  await assertAccessible(page);
  await visit(page, 'overview');
  await sees(page.locator('main'), 'The last backup has failed');
});
