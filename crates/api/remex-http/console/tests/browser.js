// Chromium from the PATH, or from the variable CHROMIUM, and the checks that hold on every page.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

import axe from 'axe-core';
import { chromium } from 'playwright-core';

import { TIMEOUT_MS, until } from './cluster.js';

export const WIDE = { viewport: { width: 1360, height: 860 } };
export const NARROW = { viewport: { width: 360, height: 740 } };

/** `resolved` are host names that lead to loopback. All others lead nowhere. */
export function launch(resolved = []) {
  const found = process.env.PATH.split(delimiter).map((folder) => join(folder, 'chromium')).find(existsSync);
  const executablePath = process.env.CHROMIUM ?? found;
  assert.ok(executablePath, 'install chromium, or name it in the variable CHROMIUM');
  const rules = [...resolved.map((name) => `MAP ${name} 127.0.0.1`), 'MAP * ~NOTFOUND', 'EXCLUDE 127.0.0.1', 'EXCLUDE localhost'];
  return chromium.launch({
    executablePath,
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync',
      '--no-proxy-server', `--host-resolver-rules=${rules.join(',')}`],
  });
}

/**
 * Opens the console in a new profile. Its `close` fails if a script has failed, the content security policy was violated,
 * or another host was contacted.
 */
export async function open(browser, url, { view = '', token, ...options } = {}) {
  const context = await browser.newContext({ ...WIDE, ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const [faults, requests] = [[], []];
  page.on('pageerror', (error) => faults.push(error.stack));
  page.on('console', (message) => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on('request', (request) => {
    requests.push(request.url());
    if (new URL(request.url()).origin !== url) faults.push(`request to ${request.url()}`);
  });
  page.on('dialog', (dialog) => {
    if (dialog.type() !== 'beforeunload') faults.push(`dialog ${dialog.message()}`);
    return dialog.accept();
  });
  await page.goto(`${url}/console/#/${view}`);
  if (token) {
    await page.getByRole('button', { name: 'Use a token' }).click();
    await page.getByLabel('Token').fill(token);
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.getByRole('button', { name: 'Log out', includeHidden: true }).waitFor({ state: 'attached' });
  }
  const close = async () => {
    await context.close();
    assert.deepEqual(faults, []);
  };
  return { page, requests, close };
}

/** Opens the console for one test. */
export async function openFor(test, ...parameters) {
  const { close, ...tab } = await open(...parameters);
  test.after(close);
  return tab;
}

/** Changes the view, and waits until it has its data. */
export async function visit(page, view) {
  await page.evaluate((hash) => new Promise((resolve) => {
    if (location.hash === hash) resolve();
    addEventListener('hashchange', () => resolve(), { once: true });
    location.hash = hash;
  }), `#/${view}`);
  await page.waitForFunction(() => document.querySelector('h1') && !document.querySelector('.loading, .health.idle, details[open] > :only-child'));
}

export function click(scope, name) {
  return scope.getByRole('button', { name, exact: true }).or(scope.getByRole('link', { name, exact: true })).first().click();
}

/** Waits until an element contains a text. */
export async function sees(locator, pattern) {
  let text = '';
  const has = async () => {
    text = (await locator.allTextContents()).join('\n');
    return typeof pattern === 'string' ? text.includes(pattern) : pattern.test(text);
  };
  await until(pattern, has).catch(() => assert.fail(`${pattern} is not in: ${text.slice(0, 2000)}`));
}

/** Waits for a difference, and returns its changed lines with sign and number. Brackets enclose the marked parts. */
export async function changedLines(scope) {
  const lines = scope.locator('ins, del');
  await lines.first().waitFor();
  return lines.evaluateAll((all) => all.map((line) => {
    const parts = [...line.lastChild.childNodes].map((it) => (it.localName === 'mark' ? `[${it.textContent}]` : it.textContent));
    return `${line.localName === 'ins' ? '+' : '-'}${line.querySelector('[data-number]').dataset.number} ${parts.join('').trim()}`;
  }));
}

/** Checks the page with all rules of axe-core, and checks that it does not scroll sideways. */
export async function assertAccessible(page) {
  if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => window.axe.run({ preload: false, resultTypes: ['violations'] }));
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`), [], page.url());
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url()} is too wide`);
}
