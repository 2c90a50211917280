// Data for tests and screenshots: normal, huge and hostile.

export const PASSWORD = 'only an example';
export const HTML = '<img src=x onerror=alert(1)><script>alert(2)</script>"\'&amp;';
export const CONTROLS = '\x1b[31m\x07\u202etxt.exe';

/** Encodes a protobuf message from its fields by number. An array is a repeated field. */
function protobuf(fields) {
  const varint = (number) => (number < 0x80 ? [number] : [(number & 0x7f) | 0x80, ...varint(number >> 7)]);
  return Buffer.from(Object.entries(fields).flatMap(([number, values]) => [values].flat().flatMap((value) => {
    if (typeof value === 'number') return [...varint(number << 3), ...varint(value)];
    const bytes = typeof value === 'string' ? Buffer.from(value) : protobuf(value);
    return [...varint((number << 3) | 2), ...varint(bytes.length), ...bytes];
  })));
}

/** Returns the key and the value of an object, as an API server stores it. */
function stored(version, kind, namespace, name, fields, uid = `${kind}-${namespace}-${name}`) {
  const metadata = { 1: name, 3: namespace, 5: uid, 17: { 1: 'helm', 2: 'Update', 3: version } };
  return [
    ['/registry', `${kind.toLowerCase()}s`, namespace, name].filter(Boolean).join('/'),
    Buffer.concat([Buffer.from('k8s\0'), protobuf({ 1: { 1: version, 2: kind }, 2: { 1: metadata, ...fields } })]),
  ];
}

export const OBJECTS = {
  namespace: (name) => stored('v1', 'Namespace', '', name, { 3: { 1: 'Active' } }),
  secret: (namespace, password, uid) => stored('v1', 'Secret', namespace, 'database', { 2: { 1: 'password', 2: password }, 3: 'Opaque' }, uid),
  deployment: (namespace, replicas, ready = 1) =>
    stored('apps/v1', 'Deployment', namespace, 'web', { 2: { 1: replicas, 3: { 2: { 2: { 1: 'web', 2: 'shop:1.4.2' } } } }, 3: { 7: ready } }),
};

export const [, POD] = stored('v1', 'Pod', 'default', 'web-0', {});

/** Adds a namespace with a Secret and a Deployment, and changes both. Returns the revision that scales the Deployment. */
export async function addNamespace(cluster, name) {
  const { namespace, secret, deployment } = OBJECTS;
  for (const object of [namespace(name), secret(name, 'hunter2'), deployment(name, 2), secret(name, 'swordfish')]) await cluster.putBytes(...object);
  return cluster.putBytes(...deployment(name, 3));
}

/** All views, for the normal data. */
export const VIEWS = [
  'overview', 'keys', 'keys?prefix=shop/', 'keys?key=shop/config', 'keys?key=shop/config&edit', 'keys?prefix=shop/&new',
  'keys?key=/registry/pods/default/web-0', 'keys?q=replicas&values', 'history?prefix=shop/', 'history?key=shop/nginx.conf', 'live',
  'kubernetes', 'kubernetes?namespace=shop&kind=deploy&name=web',
  'members', 'members?add', 'leases', 'leases?lock=jobs/reindex', 'users', 'audit', 'settings', 'snapshot',
];

/** Enables users. Returns a token of `deploy`, which may read and write `shop/`, and only read `flags/`. */
export async function addUsers(cluster) {
  cluster.token = (await cluster.call('POST', '/v1/auth/enable')).token;
  await cluster.call('POST', '/v1/auth/roles', { name: 'shop' });
  await cluster.call('POST', '/v1/auth/roles/shop/grant', { verb: 'read,write', prefix: 'shop/' });
  await cluster.call('POST', '/v1/auth/roles/shop/grant', { verb: 'read', prefix: 'flags/' });
  await cluster.call('POST', '/v1/auth/users', { name: 'deploy', password: PASSWORD, roles: ['shop'] });
  return (await cluster.call('POST', '/v1/auth/tokens', { user: 'deploy' })).token;
}

export async function addNormal(cluster, token) {
  const config = { image: 'shop:1.4.2', replicas: 3, database: { host: 'db-1', pool: 20, tls: true }, regions: ['eu-west', 'us-east'] };
  const nginx = (workers) => `worker_processes ${workers};\nevents {\n  worker_connections 1024;\n}\nhttp {\n  keepalive_timeout 65;\n}\n`;
  await cluster.put('shop/config', config);
  await cluster.put('shop/nginx.conf', nginx(2), token);
  await cluster.put('shop/banner', 'Free shipping until Sunday', token);
  await cluster.call('POST', '/v1/batch', ['eu-west', 'us-east'].map((region) => ({ put: { key: `shop/regions/${region}`, value: { weight: 50 } } })));
  await cluster.put('flags/dark-checkout', { enabled: true, percent: 25 });
  await cluster.putBytes('/registry/pods/default/web-0', POD);
  await addNamespace(cluster, 'shop');
  await cluster.put('shop/nginx.conf', nginx(8), token);
  await cluster.call('DELETE', '/v1/kv/shop/banner');
  await cluster.call('PUT', '/v1/kv/services/api/10.0.0.7?ttl=10m', { port: 8080 });
  await cluster.call('POST', '/v1/locks/jobs/reindex', { ttl: '10m', value: 'worker-2' });
  await cluster.text('PUT', '/v1/settings/history-age?prefix=sessions/', '1h');
  await cluster.put('shop/config', { ...config, replicas: 30, database: { ...config.database, host: 'db-2' } }, token);
}

export async function addHuge(cluster, keys) {
  for (let start = 0; start < keys; start += 1000) {
    await cluster.call('POST', '/v1/batch', Array.from({ length: 1000 }, (_, index) =>
      ({ put: { key: `events/${String(start + index).padStart(7, '0')}`, value: index } })));
  }
  await cluster.put(`huge/${'long-name-'.repeat(60)}`, 'x'.repeat(200_000));
  for (const factor of [1, 2]) await cluster.put('huge/list', Array.from({ length: 20_000 }, (_, id) => ({ id, size: id * factor })));
}

/** Puts HTML and control characters into every text that a user can choose. Returns the views that show them. */
export async function addHostile(cluster) {
  const [key, odd] = [`bad/${HTML}`, Buffer.concat([Buffer.from(`bad/${CONTROLS}\n`), Buffer.of(0xff)])];
  await cluster.text('PUT', '/v1/settings/audit-keys?prefix=bad/', 'on');
  await cluster.text('PUT', '/v1/settings/audit-values?prefix=bad/', 'on');
  await cluster.put(key, { [HTML]: 1, kind: HTML, apiVersion: CONTROLS });
  await cluster.put(key, { [HTML]: HTML + CONTROLS, kind: HTML, apiVersion: CONTROLS });
  await cluster.putBytes(odd, HTML + CONTROLS);
  await cluster.putBytes('bad/cut.json', '{"replicas": 3,');
  await cluster.putBytes('bad/envelope', Buffer.from('k8s\0\x0a\xff\xff\xff\xff\xff', 'latin1'));
  await cluster.putBytes(...stored('v1', 'ConfigMap', 'bad', `${HTML.replaceAll('/', '')}${CONTROLS}`, { 2: { 1: HTML, 2: CONTROLS } }));
  await cluster.putBytes('bad/empty', '');
  await cluster.call('POST', `/v1/locks/${encodeURIComponent(HTML)}`, { ttl: '10m', value: HTML + CONTROLS });
  await cluster.text('PUT', `/v1/settings/history-age?prefix=${encodeURIComponent(HTML + CONTROLS)}`, '1h');
  await cluster.call('POST', '/v1/auth/roles', { name: 'odd' });
  await cluster.call('POST', '/v1/auth/roles/odd/grant', { verb: 'read', prefix: HTML + CONTROLS });
  const [keyQuery, oddQuery] = [encodeURIComponent(key), [...odd].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')];
  return [
    'keys?prefix=bad/', `keys?key=${keyQuery}`, `keys?key=${oddQuery}`, `keys?q=${encodeURIComponent(HTML)}&values`,
    'history?prefix=bad/&from=1', `history?key=${keyQuery}`, `history?key=${oddQuery}`, 'leases', 'users', 'audit', 'settings',
    'kubernetes?namespace=bad&from=1',
  ];
}
