#!/usr/bin/env bash
# safe-redis-leader 0.0.6 (npm): after one failed command, a candidate leaves the election.
#
# The next renewal or attempt is scheduled only if the last one raised no error. Here the server
# refuses writes for two seconds, because it has too few replicas. Each candidate emits one `error`
# and never tries again by itself. The lease expires, nobody takes it, and the old leader gets no
# `demoted`, although all connections are healthy.
#
# Output seen:
#   before: leases 1, a [elected], b []
#   five TTLs after: leases 0, a [elected,error], b [error]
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
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  safe-redis-leader@0.0.6 ioredis@5.6.1 || exit 2
cat > scenario.js <<'END'
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { createSafeRedisLeader } = require("safe-redis-leader");
const connect = () => new Redis({ path: `${process.cwd()}/socket` });
(async () => {
  const admin = connect();
  const events = [[], []];
  for (const seen of events) {
    const options = { asyncRedis: connect(), ttl: 2000, wait: 500, key: "election" };
    const candidate = await createSafeRedisLeader(options);
    for (const name of ["elected", "demoted", "error"]) candidate.on(name, () => seen.push(name));
    await candidate.elect();
  }
  const report = async (when) =>
    console.log(`${when}: leases ${await admin.dbsize()}, a [${events[0]}], b [${events[1]}]`);
  await sleep(3000);
  await report("before");
  await admin.config("SET", "min-replicas-to-write", 1);
  await sleep(2000);
  await admin.config("SET", "min-replicas-to-write", 0);
  await sleep(10000);
  await report("five TTLs after");
  process.exit();
})();
END
observed=$(timeout 60 node scenario.js)
printf 'safe-redis-leader 0.0.6\nexpected: one lease both times\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"leases 1"*"leases 0, a [elected,error], b [error]" ]] ||
  { echo "The behaviour has changed."; exit 1; }
