#!/usr/bin/env bash
# scuttlebutt 5.6.15 (npm): after the wall clock steps back, a node silently drops its own writes.
#
# Updates are numbered by the package `monotonic-timestamp`, which makes equal readings of the clock
# unique, but follows the clock backwards. The protocol discards an update whose number is below the
# latest one of its source, even a local one. So this is no lost conflict: `set` of a new key does
# nothing, on a single node, until the clock has caught up. The write does not appear later either.
#
# Output seen:
#   keys: before,after
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  scuttlebutt@5.6.15 monotonic-timestamp@0.0.9 || exit 2
cat > step.js <<'END'
const Model = require("scuttlebutt/model");
const model = new Model();
const start = Date.now();
for (const [key, milliseconds] of [["before", 0], ["during", -500], ["after", 500]]) {
  Date.now = () => start + milliseconds;
  model.set(key, 1);
}
console.log(`keys: ${model.keys()}`);
END
observed=$(node step.js)
printf 'scuttlebutt 5.6.15\nexpected: keys: before,during,after\nobserved: %s\n' "$observed"
[ "$observed" = "keys: before,after" ] || { echo "The behaviour has changed."; exit 1; }
