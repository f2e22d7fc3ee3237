// The simplest use of Node.js programs that build on Redis: programs.mjs NAME PORT.

import assert from 'node:assert/strict';
import { Redis } from 'ioredis';
import { createClient } from 'redis';

const [name, port] = [process.argv[2], Number(process.argv[3])];
const url = `redis://127.0.0.1:${port}`;

const uses = {
  async BullMQ() {
    const { Queue } = await import('bullmq');
    await new Queue('mail', { connection: { port } }).add('send', {});
  },
  async 'connect-redis'() {
    const { RedisStore } = await import('connect-redis');
    const store = new RedisStore({ client: await createClient({ url }).connect() });
    await store.set('id', { cookie: {}, user: 42 });
    await store.touch('id', { cookie: {} });
    assert.equal((await store.get('id')).user, 42);
    await store.destroy('id');
    assert.ok(!(await store.get('id')));
  },
  async 'iovalkey with a needless password'() {
    const Valkey = (await import('iovalkey')).default;
    const client = new Valkey({ port, password: 'needless', maxRetriesPerRequest: 0 });
    assert.equal(await client.set(name, 42), 'OK');
  },
  async Keyv() {
    const cache = (await import('@keyv/redis')).createKeyv(url);
    await cache.set('page', 42, 60_000);
    assert.equal(await cache.get('page'), 42);
    assert.ok(await cache.delete('page'));
  },
  async 'rate-limiter-flexible'() {
    const { RateLimiterRedis } = (await import('rate-limiter-flexible')).default;
    const options = { storeClient: new Redis(url), points: 1, duration: 60 };
    await new RateLimiterRedis(options).consume('client');
  },
  async redlock() {
    const Redlock = (await import('redlock')).default;
    await (await new Redlock([new Redis(url)], { retryCount: 0 }).lock(name, 60_000)).unlock();
  },
};

await uses[name]().catch((error) => {
  console.log(`${error}`);
  process.exit(1);
});
process.exit();
