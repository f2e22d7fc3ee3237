import { createServer } from "node:http";
import { createInterface } from "node:readline";

// The first `fetch` loads and compiles its modules. Here, that happens once for all runs.
const local = createServer((_, response) => response.end("null")).listen(8000);
await (await fetch("http://127.0.0.1:8000", { method: "POST", body: "0" })).json();
local.close();

for await (const line of createInterface({ input: process.stdin })) {
  const { f, key, value, server } = JSON.parse(line);
  const request = f === "write" ? { method: "POST", body: JSON.stringify(value) } : {};
  try {
    const signal = AbortSignal.timeout(1000);
    const response = await fetch(`http://${server}:8000/${key}`, { ...request, signal });
    console.log(JSON.stringify({ outcome: "ok", value: await response.json() }));
  } catch (error) {
    console.log(JSON.stringify({ outcome: "unknown", error: error.message }));
  }
}
