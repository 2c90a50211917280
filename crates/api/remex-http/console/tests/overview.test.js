import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { after, before, test } from 'node:test';

import { assertAccessible, click, launch, openFor, sees } from './browser.js';
import { Cluster, freePorts, PROGRAM, until } from './cluster.js';
import { addUsers } from './data.js';

let browser;
before(async () => (browser = await launch()));
after(() => browser.close());

async function threeNodes(t) {
  const cluster = await Cluster.start(3);
  t.after(() => cluster.stop());
  const leader = await until('a leader', () => cluster.leader());
  return { cluster, leader, followers: cluster.nodes.filter((it) => it !== leader) };
}

test('a killed leader shows as an election, and a lost quorum names the members and the fix', async (t) => {
  const { cluster, leader, followers } = await threeNodes(t);
  await addUsers(cluster);
  await cluster.put('survivor', '1');
  const { page } = await openFor(t, browser, followers[0].url, { token: cluster.token });
  await sees(page.locator('.banner'), /lose 1 more/);
  await sees(page.locator('.node.leader'), leader.name);

  await cluster.kill(leader.process);
  await sees(page.locator('.node.down'), leader.name);
  await sees(page.locator('.node.leader'), new RegExp(followers.map((it) => it.name).join('|')));
  await sees(page.locator('.happenings'), /won the election of term \d+/);
  await sees(page.locator('.banner'), 'Needs attention');
  await sees(page.locator('.banner'), `${leader.name} is down`);
  assert.equal(await page.locator('.banner, .notice').count(), 1);
  assert.doesNotMatch(await page.locator('.banner').textContent(), /cannot lose another voter/);

  await cluster.kill(followers[1].process);
  await sees(page.locator('.banner'), 'No quorum');
  await page.reload();
  await sees(page.locator('.banner'), 'No quorum');
  await until('two dead nodes', async () => await page.locator('.node.down').count() === 2);
  const { findings } = await until('the findings', async () => {
    const report = await cluster.call('GET', '/v1/doctor');
    return report.findings.some((it) => it.severity === 'critical') && report;
  });
  await sees(page.locator('.banner .command'), `${findings.find((it) => it.severity === 'critical').fix} -e ${followers[0].url}`);
  await assertAccessible(page);
  await click(page, 'Keys');
  await click(page, `Read what ${followers[0].name} has`);
  await sees(page.locator('.detail'), 'survivor');

  cluster.startNode(leader);
  cluster.startNode(followers[1]);
  await click(page, 'Overview');
  await sees(page.locator('.banner'), /lose 1 more/);
  await sees(page.locator('.side-end'), 'root');
});

test('charts show requests from before the page opened, and a dead node links to the others', async (t) => {
  const { cluster, followers } = await threeNodes(t);
  await cluster.put('early', '1');
  // The write is in a finished sample before the page opens.
  const events = await fetch(`${cluster.url}/v1/cluster/events`, { headers: { Accept: 'application/x-ndjson' } });
  let received = '';
  for await (const chunk of events.body) {
    if (/"write_p99_ms":\d/.test(received += Buffer.from(chunk))) break;
  }
  const { page } = await openFor(t, browser, followers[1].url);
  await page.locator('[aria-label="Write latency over time"] .series-0[d^="M"]').waitFor({ state: 'attached' });

  await cluster.kill(followers[1].process);
  await sees(page.locator('.connection'), `${followers[1].name} does not respond`);
  assert.equal(await page.locator('.connection').getByRole('link', { name: followers[0].name }).getAttribute('href'), `${followers[0].url}/console/`);
  assert.equal(await page.locator('.banner:visible, .notice').count(), 1);
  cluster.startNode(followers[1]);
  await sees(page.locator('.banner:visible'), /lose 1 more/);
  assert.equal(await page.locator('.connection').textContent(), '');
});

test('the shown command adds a member, and a removal states its consequence', async (t) => {
  const { cluster, leader } = await threeNodes(t);
  const { page } = await openFor(t, browser, leader.url, { view: 'members' });
  await click(page, 'Add a member');
  await page.getByLabel('Port for clients').fill(`${await freePorts()}`);
  await page.getByLabel('Name').fill('n4.example.com');
  const command = await page.locator('.command code').textContent();
  cluster.spawn('sh', ['-c', `exec ${command}`], { PATH: `${dirname(PROGRAM)}:${process.env.PATH}` });
  await sees(page.getByRole('row', { name: /^n4/ }).first(), 'follower');
  await sees(page.locator('.card', { hasText: 'Round trips' }), /\d ms/);
  await until('the end of the change', async () => {
    const { changing, quorum } = await cluster.call('GET', '/v1/cluster');
    return !changing && quorum.reachable === 4;
  });
  await click(page, 'Overview');
  await sees(page.locator('.picture .name'), /^n4$/m);
  await click(page, 'Members');
  await page.reload();

  await click(page, 'Remove: n4.example.com');
  await sees(page.getByRole('dialog'), /3 voters, and 3 of them work. It can lose 1 more/);
  await assertAccessible(page);
  await click(page.getByRole('dialog'), 'Remove');
  await page.getByRole('row', { name: /^n4/ }).first().waitFor({ state: 'detached' });

  await click(page, `Remove: ${leader.name}`);
  await sees(page.getByRole('dialog'), /If one more fails, the cluster stops.*It is the leader/);
  await page.keyboard.press('Escape');
  assert.equal((await cluster.call('GET', '/v1/cluster')).members.length, 3);
});

test('every page of a mirror shows its lag, also while its source is down', async (t) => {
  const source = await Cluster.start(1);
  t.after(() => source.stop());
  await source.put('color', 'red');
  const mirror = await Cluster.start(1, ['--mirror', source.url]);
  t.after(() => mirror.stop());
  const { page } = await openFor(t, browser, mirror.url, { view: 'keys' });
  await sees(page.locator('.mirror'), /Read-only mirror of etcd at .* In sync: revision 2, lag \d/);
  await source.kill(source.nodes[0].process);
  await sees(page.locator('.mirror'), /Cannot follow etcd: revision 2, lag \d/);
  await assertAccessible(page);
});
