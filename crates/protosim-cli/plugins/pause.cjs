// Pauses Node.js before it loads a test file, so that all runs share the start of the runtime.

const fs = require("node:fs");

const RESUME_FILE = "/run/protosim/resume";

// The process with `--test` only starts the others.
if (!process.execArgv.includes("--test") && !fs.existsSync(RESUME_FILE)) {
  require("node:assert");
  require("node:test");
  fs.writeFileSync("/dev/assertions", '{"event": "collected"}\n');
  const neverChanges = new Int32Array(new SharedArrayBuffer(4));
  while (!fs.existsSync(RESUME_FILE)) {
    Atomics.wait(neverChanges, 0, 0, 1);
  }

  // `Math.random` cannot be seeded again, so each run skips another part of its sequence.
  const skipped = new Uint16Array(1);
  const entropy = fs.openSync("/dev/urandom");
  fs.readSync(entropy, skipped);
  fs.closeSync(entropy);
  for (let count = skipped[0] % 4096; count > 0; count--) {
    Math.random();
  }
}
