// Without an argument, regenerates the picture of the README. With a directory, writes pictures of every page into it:
// with empty, normal, huge and broken data, in both themes, wide and narrow.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { launch, NARROW, open, sees, visit, WIDE } from './browser.js';
import { Cluster } from './cluster.js';
import { addHostile, addHuge, addNormal, addUsers, VIEWS } from './data.js';

const README_PICTURE = new URL('../../../../../docs/console.png', import.meta.url).pathname;
const LOOKS = {
  'light-wide': { ...WIDE, colorScheme: 'light' },
  'dark-wide': { ...WIDE, colorScheme: 'dark' },
  'light-narrow': { ...NARROW, colorScheme: 'light' },
  'dark-narrow': { ...NARROW, colorScheme: 'dark' },
};

const [directory] = process.argv.slice(2);
const [browser, cluster] = [await launch(), await Cluster.start(3)];

async function capture(data, views) {
  const { page, close } = await open(browser, cluster.url, { token: cluster.token });
  for (const [number, view] of views.entries()) {
    await visit(page, view);
    await sleep(view === 'live' ? 1500 : 200);
    for (const [look, { viewport, colorScheme }] of Object.entries(LOOKS)) {
      await page.setViewportSize(viewport);
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: join(directory, `${data}-${String(number).padStart(2, '0')}-${view.split('?')[0]}-${look}.png`) });
    }
  }
  await close();
}

async function captureAll() {
  await capture('empty', VIEWS.filter((view) => !view.includes('?')));
  await addNormal(cluster, await addUsers(cluster));
  const load = cluster.load('mixed', 50, 'sessions/');
  await capture('normal', VIEWS);
  await cluster.kill(load);
  await addHuge(cluster, 20_000);
  await capture('huge', ['keys?prefix=events/', 'keys?prefix=huge/', 'keys?key=huge/list', 'history?key=huge/list', 'history?prefix=events/']);
  await capture('hostile', [...await addHostile(cluster), 'keys?key=bad/cut.json', 'keys?key=bad/envelope', 'keys?key=missing']);
  await cluster.kill(cluster.nodes[2].process);
  await sleep(5000);
  await capture('one-down', ['overview', 'members']);
  await cluster.kill(cluster.nodes[1].process);
  await sleep(5000);
  await capture('no-quorum', ['overview', 'keys', 'history', 'members']);
}

async function captureForReadme() {
  await addNormal(cluster);
  const { page, close } = await open(browser, cluster.url, { deviceScaleFactor: 1.5, viewport: { width: 1360, height: 900 } });
  const loads = [cluster.load('get', 1200, 'flags/'), cluster.load('mixed', 400, 'sessions/')];
  await sleep(20_000);
  loads.push(cluster.load('put', 700, 'services/'));
  await sleep(20_000);
  await cluster.call('POST', '/v1/cluster/leader/transfer');
  await sleep(22_000);
  await sees(page.locator('.banner'), 'Healthy');
  await page.screenshot({ path: README_PICTURE });
  await close();
}

try {
  await (directory ? captureAll() : captureForReadme());
} finally {
  await Promise.all([browser.close(), cluster.stop()]);
}
