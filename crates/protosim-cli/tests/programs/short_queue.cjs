// The queue of short_queue.py, for Node.js.

const { once } = require("node:events");
const net = require("node:net");
const protosimJob = require("protosim_job");

/** Returns the last line of the reply. */
async function call(command) {
  const redis = net.connect(6379, "localhost");
  redis.write(`${command}\r\n`);
  const [reply] = await once(redis, "data");
  redis.end();
  return String(reply).trim().split("\n").at(-1);
}

async function work() {
  for (;;) await protosimJob.run(await call("BLPOP jobs 0")).catch(console.log);
}

exports.submit = (job) => call(`RPUSH jobs ${job}`);
if (require.main === module) work();
