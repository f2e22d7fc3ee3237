// Takes orders over HTTP, and charges each one in a job.

const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

// Enables TCP keep-alive, as a production deployment should.
const connection = { host: "redis", maxRetriesPerRequest: null, keepAlive: 10_000 };
const log = (error) => console.log(error.message);

async function charge({ data: order }) {
  // The mistake: a job runs again after an error, and also if its worker has died.
  const headers = process.env.IDEMPOTENT === "yes" ? { "Idempotency-Key": order } : {};
  const options = { method: "POST", headers, agent: false, signal: AbortSignal.timeout(5000) };
  const response = await new Promise((resolve, reject) => {
    const request = http.request("http://api.payments.example/charges", options, resolve);
    request.on("error", reject).end(`order=${order}`);
  });
  if (response.resume().statusCode !== 200) throw new Error(`status ${response.statusCode}`);
  await sleep(500); // Sends a receipt.
}

function web() {
  const queue = new Queue("charges", { connection }).on("error", log);
  const retries = { attempts: 10_000, backoff: { type: "fixed", delay: 10_000 } };
  const handle = async ({ method, url }) => {
    const order = url.split("/").pop();
    const jobId = `order-${order}`;
    if (method === "GET") return queue.getJobState(jobId);
    await queue.add("charge", order, { jobId, ...retries });
  };
  const server = http.createServer((request, response) =>
    handle(request).then((text) => response.end(text), () => response.writeHead(503).end()));
  server.listen(8000);
}

function worker() {
  const worker = new Worker("charges", charge, { connection, maxStalledCount: 100 });
  worker.on("error", log);
  process.on("SIGTERM", () => worker.close().then(() => process.exit()));
}

({ web, worker })[process.argv[2]]();
