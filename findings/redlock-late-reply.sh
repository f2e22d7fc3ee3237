#!/usr/bin/env bash
# redlock 5.0.0-beta.2 (npm): after a slow reply, a client gets a lock that another client holds.
#
# The Redlock algorithm measures how long the votes took, and fails if the lock has expired in the
# meantime. Version 4.2.0 does so. Version 5 omits that check: `using` starts the routine, and the
# signal that the README tells it to consult is not aborted yet. No process pauses and no clock
# jumps here. One reply is late, as after a few retransmissions.
#
# Output seen:
#   4.2.0: refused
#   5.0.0-beta.2: entered, aborted: false, the other client holds the lock: true
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Valkey"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge valkey-server=9.1.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/valkey-server --port 0 --unixsocket "$work/socket" --save "" >server.log &
server=$!
for _ in {1..100}; do [ -S socket ] || sleep 0.1; done
npm install --silent --no-fund --no-audit --prefix "$work" ioredis@5.11.1 \
  redlock4@npm:redlock@4.2.0 redlock5@npm:redlock@5.0.0-beta.2 || exit 2
cat > late.js <<'END'
const Redis = require("ioredis");
const Redlock4 = require("redlock4");
const { default: Redlock5 } = require("redlock5");
const { setTimeout: sleep } = require("timers/promises");

async function race(key, acquire) {
  const [slow, fast] = [0, 1].map(() => new Redis(`${process.cwd()}/socket`));
  const other = new Redlock5([fast]);
  await acquire(slow, `${key} without delay`, () => false); // This also loads the Lua script.
  slow.stream.pause(); // Replies wait in the socket.
  let lock;
  const holds = () => lock.expiration > Date.now();
  const result = acquire(slow, key, holds).catch(() => "refused");
  await sleep(2000);
  lock = await other.acquire([key], 30000);
  slow.stream.resume();
  return result;
}

(async () => {
  const once = { retryCount: 0 };
  console.log("4.2.0:", await race("a", (client, key) =>
    new Redlock4([client], once).lock(key, 1000).then(() => "entered")));
  console.log("5.0.0-beta.2:", await race("b", (client, key, holds) => new Promise((done, fail) =>
    new Redlock5([client], once).using([key], 1000, async (signal) => {
      done(`entered, aborted: ${signal.aborted}, the other client holds the lock: ${holds()}`);
    }).catch(fail))));
  process.exit();
})();
END
observed=$(timeout 60 node late.js)
printf 'redlock\nexpected: both versions refuse\nobserved:\n%s\n' "$observed"
[ "$observed" = "4.2.0: refused
5.0.0-beta.2: entered, aborted: false, the other client holds the lock: true" ] ||
  { echo "The behaviour has changed."; exit 1; }
