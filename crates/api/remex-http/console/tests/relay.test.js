// The console behind `remex console`, with a node that requires a client certificate.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';

import { click, launch, sees, visit } from './browser.js';
import { Cluster, freePorts, PROGRAM, TIMEOUT_MS, until } from './cluster.js';
import { addNormal, VIEWS } from './data.js';

/**
 * Starts a node with users and client certificates, and `remex console` for it.
 * @param {Cluster} cluster without nodes
 * @returns {Promise<{relay: import('node:child_process').ChildProcess, link: string}>}
 */
async function startBehindRelay(cluster) {
  const options = { cwd: cluster.directory, env: { ...process.env, XDG_CONFIG_HOME: cluster.directory } };
  const run = (/** @type {string} */ line) => execFileSync(PROGRAM, line.split(' '), { ...options, stdio: 'pipe' });
  const port = await freePorts();
  run('cert init tls --node n1 --client root');
  cluster.spawn(PROGRAM, `serve --name n1 --listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${port + 1} --tls tls --require-client-cert`.split(' '));
  run(`context add prod -e https://127.0.0.1:${port} --cacert tls/ca.crt --cert tls/client-root.crt --key tls/client-root.key`);
  run('health --wait --context prod');
  run('auth enable --yes --context prod');
  const relay = spawn(PROGRAM, ['console', '--context', 'prod'], { ...options, stdio: ['ignore', 'pipe', 'ignore'] });
  cluster.processes.add(relay);
  relay.on('exit', () => cluster.processes.delete(relay));
  const [line] = await once(relay.stdout, 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) });
  return { relay, link: String(line).trim() };
}

test('all pages work through remex console, and none shows its secret', async (context) => {
  const cluster = new Cluster();
  const browser = await launch();
  context.after(() => Promise.all([browser.close(), cluster.stop()]));
  const { relay, link } = await startBehindRelay(cluster);
  const secret = link.split('/')[3];
  cluster.nodes.push({ process: relay, url: link.replace('/console/', '') });
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const faults = [];
  page.on('pageerror', (error) => faults.push(error.stack));
  page.on('response', (it) => (it.status() >= 500 || [401, 403].includes(it.status())) && faults.push(it.url()));
  await page.goto(link);
  await visit(page, 'keys');
  await sees(page.locator('main'), /remex put .* --context prod/);

  await addNormal(cluster);
  for (const view of VIEWS) {
    await visit(page, view);
    assert.ok(!(await page.content()).includes(secret), view);
  }
  await visit(page, 'snapshot');
  await sees(page.locator('main'), 'remex snapshot save backup.snapshot --context prod');
  await click(page, 'Download a snapshot');
  await sees(page.locator('main'), 'Downloaded');
  await visit(page, 'live');
  await until('the live change', async () => {
    await cluster.put('streamed', 'value');
    return (await page.locator('main').textContent()).includes('streamed');
  });
  assert.deepEqual(faults, []);

  await cluster.kill(relay);
  await sees(page.locator('.connection'), 'remex console has ended');
});
