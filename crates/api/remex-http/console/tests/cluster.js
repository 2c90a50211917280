// Real nodes on free loopback ports. The variable REMEX names the program.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export const PROGRAM = resolve(process.env.REMEX ?? new URL('../../../../../target/debug/remex', import.meta.url).pathname);
export const TIMEOUT_MS = 30_000;

/** Returns the first truthy result of a function. */
export async function until(what, check) {
  for (const end = Date.now() + TIMEOUT_MS; Date.now() < end; await sleep(50)) {
    const result = await check();
    if (result) return result;
  }
  assert.fail(`timed out waiting for ${what}`);
}

async function isFree(port) {
  const server = createServer().listen(port, '127.0.0.1');
  return once(server, 'listening').then(() => once(server.close(), 'close').then(() => true), () => false);
}

/** Each test process has its own ports, below those of outgoing connections. */
let nextPort = 12_000 + (process.pid % 190) * 100;

/** Returns the first of two free ports. */
export async function freePorts() {
  for (;;) {
    const port = (nextPort += 2);
    if (await isFree(port) && await isFree(port + 1)) return port;
  }
}

export class Cluster {
  directory = mkdtempSync(join(tmpdir(), 'remex-console-'));
  processes = new Set();
  nodes = [];
  /** The token for the requests of the test. */
  token = null;

  static async start(size, options = []) {
    const cluster = new Cluster();
    process.on('exit', () => cluster.processes.forEach((it) => it.kill('SIGKILL')));
    for (let number = 1; number <= size; number += 1) {
      const port = await freePorts();
      cluster.nodes.push({ name: `n${number}`, port, url: `http://127.0.0.1:${port}`, peer: `127.0.0.1:${port + 1}` });
    }
    const joining = size > 1 ? ['--join', cluster.nodes.map((it) => it.peer).join(','), '--expect', `${size}`] : [];
    for (const node of cluster.nodes) {
      node.command = ['serve', '--name', node.name, '--data-dir', node.name, '--listen', `127.0.0.1:${node.port}`,
        '--peer-listen', node.peer, ...joining, ...options];
      cluster.startNode(node);
    }
    await cluster.ready();
    return cluster;
  }

  get url() {
    return this.nodes.find((it) => this.processes.has(it.process)).url;
  }

  spawn(program, words, env = {}) {
    const child = spawn(program, words, { cwd: this.directory, stdio: 'ignore', env: { ...process.env, ...env } });
    this.processes.add(child);
    child.on('exit', () => this.processes.delete(child));
    return child;
  }

  startNode(node) {
    node.process = this.spawn(PROGRAM, node.command);
  }

  /** Starts one process of nginx with these settings in its block `server`, and returns its URL. */
  async startNginx(settings) {
    const address = `127.0.0.1:${await freePorts()}`;
    const paths = ['client_body', 'proxy', 'fastcgi', 'scgi', 'uwsgi'].map((it) => `${it}_temp_path nginx;`).join('');
    writeFileSync(join(this.directory, 'nginx.conf'), `daemon off; master_process off; pid nginx.pid; events {}
      http { access_log off; gzip on; ${paths} server { listen ${address}; ${settings} } }`);
    this.spawn('nginx', ['-p', this.directory, '-c', 'nginx.conf']);
    await until('nginx', () => fetch(`http://${address}/`).catch(() => false));
    return `http://${address}`;
  }

  async kill(child) {
    if (!this.processes.has(child)) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Waits until all running nodes serve. */
  async ready() {
    for (const { url } of this.nodes.filter((it) => this.processes.has(it.process))) {
      await until(`${url} to be ready`, () => fetch(`${url}/readyz`).then((it) => it.ok, () => false));
    }
  }

  /** Starts `remex bench` for ten minutes. */
  load(operation, rate, prefix) {
    const words = ['bench', operation, '--rate', `${rate}`, '--prefix', prefix, '--duration', '10m', '--keys', '500', '-e', this.url];
    return this.spawn(PROGRAM, words, this.token ? { REMEX_TOKEN: this.token } : {});
  }

  /** Sends a request that must succeed, and returns the body. An object is sent as JSON. */
  async text(method, path, body, token = this.token) {
    const isRaw = typeof body === 'string' || body instanceof Uint8Array;
    const headers = { ...(token && { Authorization: `Bearer ${token}` }), ...(body instanceof Uint8Array && { 'Content-Type': 'application/octet-stream' }) };
    const response = await fetch(this.url + path, { method, headers, body: isRaw ? body : JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${text}`);
    return text;
  }

  async call(method, path, body, token) {
    return JSON.parse(await this.text(method, path, body, token) || 'null');
  }

  /** Returns the revision of the write. */
  async put(key, value, token) {
    return (await this.call('PUT', `/v1/kv/${encodeURIComponent(key)}`, value, token)).revision;
  }

  get(key) {
    return this.text('GET', `/v1/kv/${encodeURIComponent(key)}`);
  }

  /** Writes through the API of etcd, which accepts any bytes. Returns the revision. */
  async putBytes(key, value) {
    const { header } = await this.call('POST', '/v3/kv/put', { key: Buffer.from(key).toString('base64'), value: Buffer.from(value).toString('base64') });
    return Number(header.revision);
  }

  async leader() {
    const { members } = await this.call('GET', '/v1/cluster');
    return this.nodes.find(({ name }) => members.some((it) => it.leader && it.name === name));
  }

  async stop() {
    await Promise.all([...this.processes].map((it) => this.kill(it)));
    rmSync(this.directory, { recursive: true });
  }
}
