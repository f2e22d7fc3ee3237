const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, QueueScheduler, Worker } = require("bullmq");

const connection = { host: "redis", maxRetriesPerRequest: null };

function record(job) {
  return new Promise((resolve, reject) => {
    const options = { method: "POST", agent: false, signal: AbortSignal.timeout(5000) };
    const request = http.request("http://results/", options, (it) => resolve(it.resume()));
    request.on("error", reject).end(String(job));
  }).catch(() => sleep(1000).then(() => record(job)));
}

async function work({ data: job }) {
  await sleep([8000, 0, 100, 1000, 100][job % 5]);
  await record(job);
}

function web() {
  const queue = new Queue("jobs", { connection }).on("error", (it) => console.log(it.message));
  const handle = async ({ method, url }) => {
    if (method == "GET") return (await queue.getFailed()).map((it) => `${it.data}\n`).join("");
    const job = Number(url.slice(1));
    await queue.add("work", job, { attempts: 10, delay: [0, 0, 3000][job % 3] });
  };
  const server = http.createServer((request, response) =>
    handle(request).then((text) => response.end(text), () => response.writeHead(503).end()));
  server.listen(8000);
}

function worker() {
  // In BullMQ 1, a separate object handles delayed and stalled jobs.
  if (QueueScheduler) {
    const scheduler = new QueueScheduler("jobs", { connection, maxStalledCount: 10 });
    scheduler.on("error", (it) => console.log(it.message));
  }
  const worker = new Worker("jobs", work, { connection, maxStalledCount: 10 });
  worker.on("error", (it) => console.log(it.message));
  process.on("SIGTERM", () => worker.close().then(() => process.exit()));
}

({ web, worker })[process.argv[2]]();
