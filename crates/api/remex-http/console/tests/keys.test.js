import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { after, before, test } from 'node:test';

import { assertAccessible, changedLines, click, launch, openFor, sees, visit } from './browser.js';
import { Cluster, PROGRAM, until } from './cluster.js';
import { addHuge, addNormal, POD } from './data.js';

let [browser, cluster] = [];
before(async () => {
  [browser, cluster] = await Promise.all([launch(), Cluster.start(1)]);
  await addNormal(cluster);
});
after(() => Promise.all([browser.close(), cluster.stop()]));

const openView = (t, view) => openFor(t, browser, cluster.url, { view });

test('the tree works by keyboard, and the back button returns to each view', async (t) => {
  const { page } = await openView(t, 'keys');
  const tree = page.getByRole('navigation', { name: 'Keys' });
  await tree.getByRole('link', { name: 'shop/' }).focus();
  await page.keyboard.press('ArrowRight');
  await tree.getByRole('link', { name: 'config' }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await sees(page.locator('.value'), '"replicas": 30');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await sees(page.locator('.value'), 'worker_processes 8');
  await click(page.locator('.detail'), 'History');
  await sees(page.locator('ins'), 'worker_processes 8');
  await page.goBack();
  await page.goBack();
  await sees(page.locator('.value'), '"replicas": 30');
});

test('the page opens on folders, and a long name stays on one line', async (t) => {
  for (const name of ['a', 'long-name-'.repeat(20)]) await cluster.put(`names/${name}`, '1');
  const { page } = await openView(t, 'keys');
  const names = page.locator('.detail tbody a');
  await sees(names, /^\/registry\/\n(.*\/\n)*shop\//);
  await visit(page, 'keys?prefix=names/');
  const [short, long] = await names.evaluateAll((all) => all.map((it) => it.offsetHeight));
  assert.equal(long, short);
});

test('the sizes have the largest folder first, and add all pages', async (t) => {
  // The names of these folders do not fit into one page.
  const long = Array.from({ length: 70 }, (_, index) => `sized/b/${String(index).padStart(4000, '0')}/`);
  const keys = ['sized/a/1', 'sized/c', ...long.flatMap((folder) => [`${folder}1`, `${folder}2`])];
  for (const key of keys) await cluster.put(key, '1');
  const { page } = await openView(t, 'keys?prefix=sized/');
  const detail = page.locator('.detail');
  await click(detail, 'Sizes');
  await sees(detail.locator('tbody'), /b\/\s*548.4\sKiB\s*140\s*a\/\s*10\sB\s*1\s*Keys directly in this folder\s*8\sB/);
  await assertAccessible(page);
  await click(detail, 'b/');
  await sees(detail, '140 keys');
  assert.deepEqual(await detail.locator('td:last-child').allTextContents(), long.map(() => '2'));
});

test('a key is copied and a prefix is moved, but only as the preview showed', async (t) => {
  for (const key of ['from/a', 'from/b']) await cluster.put(key, key);
  const { page } = await openView(t, 'keys?key=from/a');
  const dialog = page.getByRole('dialog');
  const preview = async (action, target) => {
    await click(page, 'Copy or move');
    await dialog.getByLabel('Action').selectOption(action);
    await dialog.getByRole('textbox').fill(target);
    await click(dialog, 'Preview');
  };
  await cluster.call('PUT', '/v1/kv/to/b?ttl=1h', 'expiring');
  await preview('Copy', 'to/b');
  await sees(dialog, /loses its lease/);
  await click(dialog, 'Copy 1 key');
  await sees(page.locator('.breadcrumbs'), 'to/b');

  await visit(page, 'keys?prefix=from/');
  await preview('Move', 'to/');
  await sees(dialog, /replaces 1 existing key.*from\/bto\/b exists/);
  await assertAccessible(page);
  await cluster.put('from/c', 'meanwhile');
  await click(dialog, 'Move 2 keys');
  await dialog.getByRole('alert').waitFor();
  assert.equal(await cluster.get('to/b'), 'from/a');

  await click(dialog, 'Cancel');
  await preview('Move', 'to/');
  await click(dialog, 'Move 3 keys');
  await sees(page.locator('.breadcrumbs'), 'to/');
  assert.equal(await cluster.get('to/b'), 'from/b');
  assert.equal((await cluster.call('GET', '/v1/kv?prefix=from/')).count, 0);
});

test('a large folder reads one page, and search finds keys and values', async (t) => {
  await addHuge(cluster, 11_000);
  const { page, requests } = await openView(t, 'keys?prefix=events/');
  await sees(page.locator('.detail'), '11,000 keys');
  await sees(page.locator('.tree'), '0000099');
  assert.ok(requests.filter((url) => url.includes('/v1/kv')).length <= 4, requests.join('\n'));
  assert.ok(await page.locator('a').count() < 200);
  await click(page.locator('.tree'), 'Show more');
  await sees(page.locator('.tree'), '0000199');

  await visit(page, 'keys');
  await page.getByLabel('Search text').fill('KEEPALIVE');
  await page.keyboard.press('Enter');
  await sees(page.locator('.detail h2'), 'KEEPALIVE');
  await sees(page.locator('.detail tbody'), /^shop\/nginx.conf/);
  await page.getByLabel('Also in values').uncheck();
  await click(page, 'Search');
  await sees(page.locator('.detail'), 'Nothing was found');
});

test('editing validates JSON, and keeps digits, order, line ends and the lease', async (t) => {
  const { lease } = await cluster.call('PUT', '/v1/kv/edit/exact?ttl=10m', '{"z":12345678901234567890123,"1":1.50,"a":"old"}');
  const { page } = await openView(t, 'keys?key=edit/exact');
  await sees(page.locator('.value'), '12345678901234567890123');
  await click(page, 'Edit');
  const [text, value] = [await page.getByLabel('Value', { exact: true }).inputValue(), page.getByLabel('Value', { exact: true })];
  await value.fill(text.replace('"old"', 'new'));
  await sees(page.locator('#validation'), 'Not valid JSON');
  await click(page, 'Save');
  await sees(page.locator('.form-error'), 'not valid JSON');
  await value.fill(text.replace('old', 'new'));
  await value.press('Control+Enter');
  await sees(page.locator('.toast'), 'Saved');
  assert.equal(await cluster.get('edit/exact'), '{"z":12345678901234567890123,"1":1.50,"a":"new"}');
  assert.equal((await cluster.call('GET', '/v1/kv/edit/exact?meta')).lease, lease);

  await cluster.put('edit/windows', 'a\r\nb\r\n');
  await visit(page, 'keys?key=edit/windows&edit');
  await value.fill('a\nc\n');
  await click(page, 'Save');
  await sees(page.locator('.toast'), 'Saved edit/windows');
  assert.equal(await cluster.get('edit/windows'), 'a\r\nc\r\n');
});

test('a conflicting save shows both changes, and the text survives a reload', async (t) => {
  await cluster.put('edit/shared', { mine: 1, theirs: 1 });
  const { page } = await openView(t, 'keys?key=edit/shared&edit');
  const value = page.getByLabel('Value', { exact: true });
  await value.fill('{"mine": 222, "theirs": 1}');
  await cluster.put('edit/shared', { mine: 1, theirs: 333 });
  await page.reload();
  await sees(page.locator('form h3'), 'Difference from the stored value');
  await click(page, 'Save');
  await sees(page.locator('.difference'), /"theirs": 1 +"theirs": 333.*\n.*"mine": 1, +"mine": 222/);
  assert.equal(await value.inputValue(), '{"mine": 222, "theirs": 1}');
  assert.equal(await cluster.get('edit/shared'), '{"mine":1,"theirs":333}');
  await assertAccessible(page);

  await value.fill('{"mine": 222, "theirs": 333}');
  await click(page, 'Replace their value with my text');
  await sees(page.locator('.toast'), 'Saved');
  assert.equal(await cluster.get('edit/shared'), '{"mine":222,"theirs":333}');
});

test('a new schema lists its violations, and the editor shows the error and the difference before it saves', async (t) => {
  await cluster.put('guarded/app.json', { name: 'shop', replicas: 'many' });
  const { page } = await openView(t, 'settings');
  await click(page, 'Add');
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Prefix').fill('guarded/');
  await dialog.getByRole('combobox').selectOption('value-schema');
  await dialog.locator('textarea').fill('{"properties": {"replicas": {"type": "integer"}}}');
  await click(dialog, 'Save');
  await sees(dialog.getByRole('row'), 'at /replicas: want integer, but got string');
  await assertAccessible(page);
  await click(dialog, 'Close');
  await click(page, 'Check keys against value-schema for guarded/');
  await click(dialog, 'guarded/app.json');

  await click(page, 'Edit');
  const value = page.getByLabel('Value', { exact: true });
  const typo = '{"name": "shop", "replicas": 1.5}';
  await value.fill(typo);
  await sees(page.locator('#validation'), 'at /replicas: want integer, but got number');
  await sees(page.locator('form ins'), '1.5');
  await assertAccessible(page);
  await click(page, 'Save');
  await sees(page.locator('.form-error'), 'at /replicas');
  assert.equal(await value.inputValue(), typo);
  await value.fill(typo.replace('1.5', '15'));
  await sees(page.locator('form ins'), '15');
  assert.match(await cluster.get('guarded/app.json'), /many/);
  await click(page, 'Save');
  await sees(page.locator('.toast'), 'Saved');
});

test('a key can be created and deleted', async (t) => {
  const { page } = await openView(t, 'keys?prefix=new/&new');
  await page.getByLabel('Key', { exact: true }).fill('new/../ü ?#%+');
  await page.getByLabel('Value', { exact: true }).fill('[1]');
  await click(page, 'Save');
  await sees(page.locator('.tree'), 'ü ?#%+');
  assert.equal(await cluster.get('new/../ü ?#%+'), '[1]');
  await click(page, 'Delete');
  await click(page.getByRole('dialog'), 'Delete');
  await sees(page.locator('.detail'), 'This key does not exist');
  await page.locator('main:focus').waitFor();
});

test('a Kubernetes object shows its kind, size and YAML, and downloads exactly', async (t) => {
  const { page } = await openView(t, 'keys?key=/registry/pods/default/web-0');
  await sees(page.locator('.detail'), `Kubernetes: Pod v1Binary${POD.length}\u00a0B`);
  await sees(page.locator('.value.yaml'), '  name: web-0');
  const [download] = await Promise.all([page.waitForEvent('download'), click(page, 'Download')]);
  assert.deepEqual(readFileSync(await download.path()), POD);
});

test('history compares any two revisions, and a revert applies only what its preview showed', async (t) => {
  const first = await cluster.put('undo/a', { n: 1 });
  const unrelated = await cluster.put('unrelated', '1');
  await cluster.put('undo/a', { n: 2 });
  await cluster.put('undo/b', 'new');
  const { page } = await openView(t, 'history?prefix=undo/');
  await sees(page.locator('.timeline'), '/n: 1 → 2');
  await page.getByLabel('From').fill(`${unrelated}`);
  await click(page, 'Compare');
  await sees(page.locator('.difference'), /undo\/achanged.*\nundo\/badded/);
  assert.deepEqual(await changedLines(page), ['-2 "n": [1]', '+2 "n": [2]', '+1 new']);

  const dialog = page.getByRole('dialog');
  const reason = `Revision ${first} is the last change of these keys up to revision ${unrelated}`;
  await sees(page.locator('main'), reason);
  await click(page, `Revert undo/ to revision ${first}`);
  await sees(dialog, reason);
  assert.deepEqual(await changedLines(dialog), ['-2 "n": [2]', '+2 "n": [1]', '-1 new']);
  await assertAccessible(page);
  await cluster.put('undo/c', 'meanwhile');
  await click(dialog, 'Revert 2 keys');
  await dialog.getByRole('alert').waitFor();
  assert.equal(await cluster.get('undo/a'), '{"n":2}');

  await click(dialog, 'Cancel');
  await click(page, `Revert undo/ to revision ${first}`);
  await click(dialog, 'Revert 3 keys');
  await sees(page.locator('.timeline details:first-child summary'), `Revision ${first + 5}`);
  assert.deepEqual((await cluster.call('GET', '/v1/kv?prefix=undo/')).items.map((it) => [it.key, it.value]), [['undo/a', { n: 1 }]]);
});

test('a difference has the full width, line numbers, marks and the colors of YAML', async (t) => {
  const yaml = (...lines) => [...Array.from({ length: 9 }, (_, index) => `field${index}: true`), ...lines, 'script: |', '  echo: 1', ''].join('\n');
  await cluster.put('marks/values', yaml('image: shop:1.4.2 # in eu-west', 'size: 😀'));
  await cluster.put('marks/values', yaml('paused: true', 'image: shop:1.5.0 # in us-west', 'size: 😁'));
  const { page } = await openView(t, 'history?key=marks/values');
  assert.deepEqual(await changedLines(page), [
    '-10 image: shop:1.[4.2] # in [eu]-west', '-11 size: [😀]',
    '+10 paused: true', '+11 image: shop:1.[5.0] # in [us]-west', '+12 size: [😁]',
  ]);
  await sees(page.locator('.skipped'), '6 unchanged lines');
  await sees(page.locator('.syntax-name'), /paused\nimage\nsize\nscript$/);
  const [difference, main] = await Promise.all(['.difference', 'main'].map((it) => page.locator(it).boundingBox()));
  assert.ok(difference.width > 0.95 * main.width);
});

test('unchanged lines of text and of JSON can be expanded', async (t) => {
  const numbers = (changed) => Array.from({ length: 30 }, (_, index) => (index === 10 || index === 20 ? changed : `item ${index + 1}`));
  for (const [key, format, length] of [['gaps/text', (list) => `${list.join('\r\n')}\r\n`, 30], ['gaps/json', (list) => list, 32]]) {
    await cluster.put(key, format(numbers('old')));
    await cluster.put(key, format(numbers('new').toSpliced(10, 0, 'added')));
    await cluster.put('gaps/other', key);
    const { page } = await openView(t, `history?key=${key}`);
    await sees(page.locator('.skipped'), /unchanged lines\n.*unchanged lines\nShow the lines below/);
    await assertAccessible(page);
    for (let left = 3; left > 0; left -= 1) {
      await page.locator('.skipped').first().click();
      await until('the lines', async () => await page.locator('.skipped').count() === left - 1);
    }
    const newSide = await page.locator('.line:not(del)').evaluateAll((lines) => lines.map((it) => [it.children[1].dataset.number, it.textContent]));
    assert.deepEqual(newSide.map(([number]) => Number(number)), Array.from({ length: length + 1 }, (_, index) => index + 1));
    assert.deepEqual(newSide.flatMap(([, text]) => text.match(/[a-z][^"]*/) ?? []), numbers('new').toSpliced(10, 0, 'added'));
  }
});

test('the live list begins with the last changes, and repeats none', async (t) => {
  await cluster.put('recent/a', '1');
  const { page } = await openView(t, 'live?prefix=recent/');
  await sees(page.locator('.changes tbody .key'), 'recent/a');
  await cluster.put('recent/b', '1');
  await sees(page.locator('.changes tbody .key'), /^recent\/b\nrecent\/a$/);
});

test('a long difference is cut until the user asks, and JSON with too many lines shows its paths', async (t) => {
  await cluster.put('long/text', 'line\n'.repeat(130));
  for (const size of [1, 2]) await cluster.put('long/json', { list: Array(11_000).fill(size) });
  const { page } = await openView(t, 'history?key=long/text');
  await click(page, 'Show 30 more lines');
  assert.equal((await changedLines(page)).at(-1), '+130 line');
  await visit(page, 'history?key=long/json');
  await sees(page.locator('.remark'), /^\/list\/0\n[^]*too long/);
});

test('the history of all keys has no main action, and reverts one key of an entry', async (t) => {
  await cluster.put('single/a', 'old');
  const { revision } = await cluster.call('POST', '/v1/batch', ['a', 'b'].map((name) => ({ put: { key: `single/${name}`, value: 1 } })));
  const { page } = await openView(t, 'history');
  await page.getByRole('button', { name: `Revert all keys to before revision ${revision}` }).waitFor();
  assert.equal(await page.locator('main :is(.primary, .danger)').count(), 0);
  await click(page, `Revert this key to before revision ${revision}`);
  await click(page.getByRole('dialog'), 'Revert 1 key');
  await sees(page.locator('.toast'), 'Reverted');
  assert.deepEqual([await cluster.get('single/a'), await cluster.get('single/b')], ['old', '1']);
});

test('a revert above the limits shows a command that does it in steps', async (t) => {
  const first = await cluster.put("it's many/a", '1');
  for (const batch of [0, 1]) {
    await cluster.call('POST', '/v1/batch', Array.from({ length: 600 }, (_, index) => ({ put: { key: `it's many/${batch}/${index}`, value: 0 } })));
  }
  const { page } = await openView(t, `history?prefix=it's%20many/&from=${first}`);
  await click(page, `Revert it's many/ to revision ${first}`);
  const command = await page.getByRole('dialog').locator('.command code').textContent();
  execSync(`${command} --yes`, { stdio: 'pipe', env: { ...process.env, PATH: `${dirname(PROGRAM)}:${process.env.PATH}` } });
  assert.equal((await cluster.call('GET', "/v1/kv?prefix=it's%20many/")).count, 1);
});

test('a typed time is in the zone of the browser, also after the comparison', async (t) => {
  const { page } = await openFor(t, browser, cluster.url, { view: 'history?key=shop/config', timezoneId: 'Asia/Kolkata' });
  await page.getByLabel('From').fill('9:05');
  await click(page, 'Compare');
  await page.waitForURL(/from=.*T03:35:00/);
  await until('the local time', async () => (await page.getByLabel('From').inputValue()).endsWith(' 09:05:00'));
  await page.getByLabel('From').fill('yesterday 8:00');
  await page.getByLabel('To', { exact: true }).fill('today');
  await click(page, 'Compare');
  await page.waitForURL(/from=.*T02:30:00.*to=.*T18:29:59/);
});

test('a repeated save finds no conflict with its own first attempt', async (t) => {
  await cluster.put('edit/twice', '1');
  const { page } = await openView(t, 'keys?key=edit/twice&edit');
  await page.getByLabel('Value', { exact: true }).fill('2');
  // The preview sends a dry run to the same path, which can come first.
  const isSave = (url) => url.pathname === '/v1/kv/-' && !url.searchParams.has('dry_run');
  await page.route(isSave, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await click(page, 'Save');
  await sees(page.locator('.form-error'), 'may have been applied');
  await click(page, 'Save');
  await sees(page.locator('.toast'), 'Saved');
});

test('a key whose lease ends during an edit can be created again', async (t) => {
  const { lease } = await cluster.call('PUT', '/v1/kv/edit/leased?ttl=10m', '1');
  const { page } = await openView(t, 'keys?key=edit/leased&edit');
  await page.getByLabel('Value', { exact: true }).fill('2');
  await cluster.call('DELETE', `/v1/leases/${lease}`);
  await click(page, 'Save');
  await sees(page.locator('.detail .notice'), /was deleted.*no lease/);
  await click(page, 'Create the key again');
  await sees(page.locator('.toast'), 'Saved');
  assert.equal(await cluster.get('edit/leased'), '2');
});

test('the live list filters, pauses, and stays short under a flood of writes', async (t) => {
  const { page } = await openView(t, 'live?prefix=flood/');
  const rows = page.locator('.changes tbody tr');
  await until('the watch', () => cluster.put('flood/first', '1').then(() => rows.count()));
  await click(page, 'Pause');
  const shown = await rows.allTextContents();
  for (let batch = 0; batch < 20; batch += 1) {
    await cluster.call('POST', '/v1/batch', Array.from({ length: 1000 }, (_, index) => ({ put: { key: `flood/${batch}/${index}`, value: 0 } })));
  }
  await sees(page.locator('.card-head'), /Paused, 20,0\d\d new/);
  assert.deepEqual(await rows.allTextContents(), shown);
  await click(page, 'Resume');
  await sees(rows.first(), 'flood/19/999');
  assert.equal(await rows.count(), 100);

  await page.getByLabel('Filter').fill('Needle');
  await click(page, 'Apply');
  await sees(page.locator('.changes'), 'Waiting for changes');
  await until('a match', async () => {
    await cluster.put('flood/hay', 'hay');
    await cluster.put('flood/match', { in: 'a needle' });
    return rows.count();
  });
  assert.ok((await rows.allTextContents()).every((text) => text.includes('flood/match')));
});

test('the reason of a change is stored, and shown as plain text', async (t) => {
  const reason = '<b>für</b> 100% & more';
  await cluster.put('reasons/a', '1');
  const { page } = await openView(t, 'keys?key=reasons/a');
  await click(page, 'Delete');
  await page.getByRole('textbox', { name: 'Reason' }).fill(reason);
  await click(page.getByRole('dialog'), 'Delete');
  await sees(page.locator('body'), 'Deleted reasons/a');
  await visit(page, 'history?key=reasons/a');
  await sees(page.locator('.timeline .reason'), reason);
  await assertAccessible(page);
});

test('the reports of followers show who has a change, and who fails', async (t) => {
  for (const [host, revision, error] of [['a', 9, null], ['b', 7, '--check failed']]) {
    await cluster.call('PUT', `/v1/kv/reports/${host}?ttl=1h`, { revision, error, host, target: '/etc/web' });
  }
  const { page } = await openView(t, 'keys?prefix=reports/');
  await sees(page.locator('.detail .badge.good'), 'has 9');
  await sees(page.locator('.detail .badge.bad'), 'failing, has 7');
  await assertAccessible(page);
});
