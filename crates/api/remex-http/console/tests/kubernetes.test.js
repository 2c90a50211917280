import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { assertAccessible, changedLines, click, launch, openFor, sees, visit } from './browser.js';
import { Cluster, until } from './cluster.js';
import { addNamespace, OBJECTS } from './data.js';

let [browser, cluster] = [];
before(async () => {
  [browser, cluster] = await Promise.all([launch(), Cluster.start(1)]);
  // The leader raises the cluster version before it stores the first settings.
  await until('the settings', async () => 'history-age' in (await cluster.call('GET', '/v1/settings')).settings);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

const openView = (t, view) => openFor(t, browser, cluster.url, { view });
const remove = ([key]) => cluster.call('DELETE', `/v1/kv/${encodeURIComponent(key)}`);

async function readReplicas(namespace) {
  const { items } = await cluster.call('GET', `/v1/kube/objects?kind=deploy&namespace=${namespace}`);
  return items[0]?.object.spec.replicas;
}

/** Expands the lines around the change of a Deployment, which must not add its status. */
async function assertExpands(place) {
  for (let left = await place.locator('.skipped').count(); left > 0; left -= 1) {
    await place.locator('.skipped').first().click();
    await until('the lines', async () => await place.locator('.skipped').count() < left);
  }
  const lines = await place.locator('.line:not(ins) code').allTextContents();
  assert.match(lines.join('\n'), /^apiVersion: apps\/v1\n[^]*image: shop:1.4.2/);
  assert.doesNotMatch(lines.join('\n'), /status/);
}

test('the log filters, hides the status, and undoes one object', async (t) => {
  const scaled = await addNamespace(cluster, 'shop');
  await addNamespace(cluster, 'other');
  await cluster.putBytes(...OBJECTS.deployment('shop', 3, 2));
  const { page } = await openView(t, 'kubernetes');
  const entries = page.locator('main summary');
  await sees(entries.first(), 'deployment/webin otherspec.replicas: 2 → 3');
  await sees(entries.last(), 'namespace/shophelm');
  await page.getByLabel('Namespace').fill('shop');
  await page.getByLabel('Kind or object').fill('deploy/web');
  await click(page, 'Show');
  assert.match((await changedLines(page)).join('\n'), /^-(\d+) replicas: \[2\]\n\+\1 replicas: \[3\]$/);
  assert.equal(await entries.count(), 2);
  await assertExpands(page);

  await click(page, `Undo this object to before revision ${scaled}`);
  const dialog = page.getByRole('dialog');
  await sees(dialog, /RBAC.*spec.replicas: 3 → 2/);
  await changedLines(dialog);
  await assertExpands(dialog);
  await assertAccessible(page);
  await click(dialog, 'Undo 1 object');
  await click(dialog, 'Close');
  await sees(entries.first(), 'spec.replicas: 3 → 2');
  assert.deepEqual([await readReplicas('shop'), await readReplicas('other')], [2, 3]);

  await page.getByLabel('Also heartbeats').check();
  await sees(entries, 'status.readyReplicas: 1 → 2');
});

test('a deleted namespace is one row, which lists its consequences, and the filters select rows', async (t) => {
  await addNamespace(cluster, 'folded');
  const metadata = { name: 'folded', deletionTimestamp: '2026-12-24T18:00:00Z' };
  const requested = await cluster.putBytes('/registry/namespaces/folded', JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata }));
  for (const object of [OBJECTS.deployment('folded', 3), OBJECTS.secret('folded', ''), OBJECTS.namespace('folded')]) await remove(object);
  const { page } = await openView(t, 'kubernetes?namespace=folded');
  const entries = page.locator('main summary');
  await sees(entries.first(), new RegExp(`deletednamespace/folded\\+3 folded.*Revision ${requested}`));
  assert.equal(await entries.count(), 6);
  await entries.first().click();
  await sees(page.locator('.folded'), /3 changes by controllers.*secret\/database.*deployment\/web/);
  await sees(page.locator('.command'), `remex kube undo ${requested}`);
  await assertAccessible(page);

  await page.getByLabel('Only deletions').check();
  await until('the filter', async () => await entries.count() === 1);
  await page.getByLabel('Kind or object').fill('deploy, secrets');
  await click(page, 'Show');
  await until('the kinds', async () => await entries.count() === 2);
  await page.getByLabel('Namespace').fill('fodled');
  await click(page, 'Show');
  await sees(page.locator('main'), "did you mean 'folded'?");

  await visit(page, 'kubernetes?namespace=folded');
  await entries.first().click();
  await click(page, 'Undo this change');
  await click(page.getByRole('dialog'), 'Undo 3 objects');
  await sees(entries.first(), /created.*undo/);
  assert.equal(await readReplicas('folded'), 3);
  await click(page.getByRole('dialog'), 'Undo this undo');
  await sees(page.getByRole('dialog').last(), 'To delete');
});

test('a deleted namespace comes back, and the undo can be undone', async (t) => {
  const revision = await addNamespace(cluster, 'gone');
  for (const object of [OBJECTS.deployment('gone', 3), OBJECTS.secret('gone', ''), OBJECTS.namespace('gone')]) await remove(object);
  const { page } = await openView(t, 'kubernetes?namespace=gone');
  const dialog = page.getByRole('dialog');
  await click(page, 'Undo to a time');
  await dialog.getByLabel('Back to').fill(`${revision}`);
  await click(dialog, 'Preview');
  await click(dialog, 'Undo 3 objects');
  await sees(dialog, 'Changed 3 objects');
  assert.equal(await readReplicas('gone'), 3);
  await click(dialog, 'Undo this undo');
  await sees(dialog.last(), /namespace\/gone: left out/i);
  await click(dialog, 'Undo 2 objects');
  await until('the second undo', async () => await readReplicas('gone') === undefined);
});

test('an undo refuses a change since its preview, and a name that was taken', async (t) => {
  const scaled = await addNamespace(cluster, 'busy');
  const { page } = await openView(t, 'kubernetes?namespace=busy&kind=deploy&name=web');
  const dialog = page.getByRole('dialog');
  await click(page, `Undo this object to before revision ${scaled}`);
  await dialog.waitFor();
  await cluster.putBytes(...OBJECTS.deployment('busy', 9));
  await click(dialog, 'Undo 1 object');
  await dialog.getByRole('alert').waitFor();
  await click(dialog, 'Cancel');

  await remove(OBJECTS.secret('busy', ''));
  await cluster.putBytes(...OBJECTS.secret('busy', 'new', 'another-uid'));
  await click(page, `Undo namespace busy to before revision ${scaled}`);
  await sees(dialog.getByRole('alert'), 'secret/database');
  assert.equal(await readReplicas('busy'), 9);

  await click(dialog, 'Preview the other objects');
  await click(dialog.last(), 'Undo 1 object');
  await sees(dialog.last(), /Left out: secret\/database.*not ready.*deployment\/web/);
  await assertAccessible(page);
  assert.equal(await readReplicas('busy'), 2);
  await cluster.putBytes(...OBJECTS.deployment('busy', 9));
  await sees(dialog.last(), /incomplete.*deployment\/web: spec.replicas has another value/);
});

test('every page masks a Secret until the user asks', async (t) => {
  await addNamespace(cluster, 'private');
  const [folder, encoded] = ['/registry/secrets/private/', btoa('swordfish')];
  const json = { data: { password: encoded }, kind: 'Secret', apiVersion: 'v1', metadata: { name: 'json', namespace: 'private' } };
  await cluster.putBytes(`${folder}json`, JSON.stringify(json));
  const { page } = await openView(t, 'keys');
  const assertMasked = async (view) => {
    await visit(page, view);
    await sees(page.locator('main'), /password|Secret v1/);
    assert.doesNotMatch(await page.content(), new RegExp(`swordfish|${encoded}`), view);
  };
  for (const view of [`keys?prefix=${folder}`, 'keys?q=password&values']) await assertMasked(view);
  for (const name of ['database', 'json']) {
    for (const view of [`keys?key=${folder}${name}`, `history?key=${folder}${name}`, `kubernetes?namespace=private&kind=secret&name=${name}`]) {
      await assertMasked(view);
      await click(page, 'Show secrets');
      await sees(page.locator('main'), encoded);
    }
  }
  await click(page, 'Hide secrets');
  await assertMasked('kubernetes?namespace=private&kind=secret&name=json');
});
