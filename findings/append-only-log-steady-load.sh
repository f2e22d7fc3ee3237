#!/usr/bin/env bash
# async-append-only-log 4.3.10 (npm): under a steady load, the log writes nothing to its file.
#
# The log buffers appends, and `writeTimeout` (250 ms) looks like a bound on what a crash can lose.
# But each append restarts that timer, and nothing else starts a write, not even a full block. So
# twenty appends a second keep everything in memory, and the first `onDrain` waits until the load
# pauses. A test that waits for each drain before its next append never sees this.
#
# Output seen:
#   after 200 appends in 10 s: 0 bytes, 0 drained; after a pause: 262144 bytes, 200 drained
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  async-append-only-log@4.3.10 || exit 2
cat > steady.js <<'END'
const { statSync } = require("fs");
const { setTimeout: sleep } = require("timers/promises");
const log = require("async-append-only-log")("events.log");
let drained = 0;
const state = () =>
  `${statSync("events.log", { throwIfNoEntry: false })?.size ?? 0} bytes, ${drained} drained`;
(async () => {
  for (let count = 0; count < 200; count++) {
    log.append(Buffer.alloc(1000, "x"), () => log.onDrain(() => drained++));
    await sleep(50);
  }
  const busy = state();
  await sleep(3000);
  console.log(`after 200 appends in 10 s: ${busy}; after a pause: ${state()}`);
})();
END
observed=$(timeout 60 node steady.js)
printf 'async-append-only-log 4.3.10\nexpected: all but the last few appends are in the file\n'
printf 'observed: %s\n' "$observed"
[[ $observed == *": 0 bytes, 0 drained; after a pause: 262144 bytes, 200 drained" ]] ||
  { echo "The behaviour has changed."; exit 1; }
