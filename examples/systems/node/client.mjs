import { createInterface } from "node:readline";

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
