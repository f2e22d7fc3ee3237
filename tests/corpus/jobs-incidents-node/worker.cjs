// Takes orders and charges them. Each bug is a common cause of production incidents.

const fs = require("node:fs");
const http = require("node:http");
const { text } = require("node:stream/consumers");
const { setTimeout: sleep } = require("node:timers/promises");

const BUGS = process.env.BUGS.split(",");
const kept = [];

async function post(url, body, headers = {}) {
  const signal = BUGS.includes("no-timeout") ? undefined : AbortSignal.timeout(10_000);
  const response = await new Promise((resolve, reject) => {
    const options = { method: "POST", agent: false, headers, signal };
    http.request(url, options, resolve).on("error", reject).end(body);
  });
  const reply = await text(response);
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
  return reply;
}

async function afterError() {
  if (BUGS.includes("leaks-descriptor")) fs.openSync("/tmp/last-error", "w");
  if (BUGS.includes("leaks-memory")) kept.push(Buffer.alloc(200_000, "x"));
  await sleep(BUGS.includes("retry-storm") ? 1 : 2000);
}

async function heartbeat() {
  for (;;) {
    try {
      await post("http://web:8000/paid", "");
    } catch {
      if (BUGS.includes("heartbeat-ends")) return;
    }
    await sleep(5000);
  }
}

async function work() {
  for (;;) {
    try {
      const order = await post("http://web:8000/take", "");
      if (!order) continue;
      const headers = { "Idempotency-Key": order };
      JSON.parse(await post("http://api.payments.example/charges", `order=${order}`, headers));
      await post("http://web:8000/paid", order);
    } catch {
      await afterError();
    }
  }
}

heartbeat();
work();
