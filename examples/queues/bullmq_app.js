const fs = require("node:fs");
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { DelayedError, FlowProducer, Queue, QueueScheduler, Worker } = require("bullmq");
const features = require("./bullmq_features");

const connection = { host: "redis", maxRetriesPerRequest: null };
const logError = (error) => console.log(error.message);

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

async function flaky(job) {
  if (!job.stacktrace?.length) throw new Error("the first attempt fails");
  await work(job);
}

const handlers = {
  work,
  flaky,
  manual: flaky,
  step: () => sleep(100, "result"),
  broken: () => Promise.reject(new Error("every attempt fails")),
  async parent(job) {
    const results = Object.values(await job.getChildrenValues());
    if (results.length < 2) console.log(`BUG: job ${job.data} lacks the result of a child`);
    await work(job);
  },
  async postponed(job, token) {
    if (job.progress || !DelayedError) return work(job);
    await job.updateProgress(50);
    await job.moveToDelayed(Date.now() + 1000, token);
    throw new DelayedError();
  },
  async repeated(job) {
    if (job.opts.repeat.count > 1) await record(job.data);
  },
};

// Like `pick` in common.py. Node's own generators are seeded during the boot, which seeds share.
let entropy;
function pick(key, choices) {
  if (!entropy) {
    entropy = Buffer.alloc(251);
    fs.readSync(fs.openSync("/dev/urandom"), entropy);
  }
  return choices[entropy[key % entropy.length] % choices.length];
}

async function submit(queue, flows, job) {
  if (job % 2) return queue.add("work", job, { attempts: 10, delay: [0, 0, 3000][job % 3] });

  const [name, feature] = pick(job, Object.entries(features(queue, flows, job)));
  const pauses = pick(job + 1, [false, false, false, true]);
  console.log(`job ${job} uses ${name}${pauses ? " in a paused queue" : ""}`);
  if (!pauses) return feature();

  await queue.pause();
  await feature();
  await sleep(500);
  await queue.resume();
}

// Retries failed jobs as an operator would, and ends the pause of an interrupted submission.
async function operate(queue) {
  for (const job of await queue.getFailed()) {
    if (job?.name === "manual") await job.retry();
  }
  if (await queue.isPaused()) await queue.resume();
}

async function failed(queue) {
  const jobs = await queue.getFailed();
  const abandoned = jobs.filter((job) => !["manual", "broken"].includes(job.name));
  return abandoned.map((job) => `${job.data}\n`).join("");
}

function web() {
  const queue = new Queue("jobs", { connection }).on("error", logError);
  const flows = new FlowProducer({ connection }).on("error", logError);
  const schedule = () => sleep(10_000, queue).then(operate).catch(logError).then(schedule);
  schedule();

  const handle = async ({ method, url }) => {
    if (method === "GET") return failed(queue);
    await submit(queue, flows, Number(url.slice(1)));
  };
  const server = http.createServer((request, response) =>
    handle(request).then((text) => response.end(text), () => response.writeHead(503).end()));
  server.listen(8000);
}

function worker(concurrency, rate) {
  // In BullMQ 1, a separate object handles delayed and stalled jobs.
  if (QueueScheduler) {
    const scheduler = new QueueScheduler("jobs", { connection, maxStalledCount: 10 });
    scheduler.on("error", logError);
  }
  const limiter = rate ? { max: rate, duration: 1000 } : undefined;
  const options = { connection, concurrency, limiter, maxStalledCount: 10 };
  const worker = new Worker("jobs", (job, token) => handlers[job.name](job, token), options);
  worker.on("error", logError);
  process.on("SIGTERM", () => worker.close().then(() => process.exit()));
}

({ web, worker })[process.argv[2]](...process.argv.slice(3).map(Number));
