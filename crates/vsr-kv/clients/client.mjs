// ioredis and node-redis, as check.py drives them.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Redis } from 'ioredis';
import { createClient, createSentinel } from 'redis';

// node-redis prints its failed attempts to find a master.
console.log = () => {};

const [name, mode, ports] = process.argv.slice(2);
const nodes = ports.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const password = mode.includes('secure') ? process.env.PASSWORD : undefined;
const tls = password && { ca: readFileSync(process.env.CA) };

function create() {
  if (name === 'ioredis') {
    const server = mode.includes('sentinel') ? { sentinels: nodes, name: 'vsr-kv' } : nodes[0];
    const once = mode.includes('once') && { maxRetriesPerRequest: 0 };
    return new Redis({ ...server, ...once, password, tls });
  }
  if (mode.includes('sentinel')) {
    const once = mode.includes('once') && { maxCommandRediscovers: 0 };
    return createSentinel({ name: 'vsr-kv', sentinelRootNodes: nodes, ...once });
  }
  return createClient({ socket: { ...nodes[0], ...(tls && { tls: true, ...tls }) }, password });
}

const client = create().on('error', () => {});
if (name === 'node-redis') await client.connect();

async function features(key) {
  assert.equal(await client.get(key), null);
  await (name === 'ioredis' ? client.set(key, 5, 'EX', 100) : client.setEx(key, 100, '5'));
  assert.ok((await client.ttl(key)) >= 90);
  if (!mode.includes('sentinel')) await client.watch(key);
  const value = Number(await client.get(key));
  const replies = await client.multi().set(key, `${value + 1}`).incr(key).exec();
  return name === 'ioredis' ? replies[1][1] : replies[1];
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, key] = line.split(' ');
  const result = command === 'incr' ? client.incr(key) : features(key);
  process.stdout.write(`${await result.catch((error) => `error ${error}`.split('\n')[0])}\n`);
}
process.exit();
