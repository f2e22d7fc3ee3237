#!/usr/bin/env bash
# mongo-leader 1.6.7 (npm): renewals do not extend the lock, so a healthy cluster has two leaders.
#
# The lock is a document that a TTL index deletes, based on its field `createdAt`. A renewal leaves
# that field unchanged. So the lock of a healthy leader expires on schedule, and another instance is
# elected. The old leader gets `revoked` only at its next renewal, up to half a TTL later.
#
# Output seen:
#   elections in 30 s: 7, while the old leader was not revoked: 6
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || { kill "$server"; wait "$server"; } || true; rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
command -v micromamba >/dev/null || { echo "needs micromamba, which installs MongoDB"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge mongodb=8.3.7 \
  >install.log 2>&1 || { cat install.log; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  mongo-leader@1.6.7 mongodb@6.20.0 || exit 2
port=$((20000 + RANDOM % 10000))
mkdir data
env/bin/mongod --dbpath data --bind_ip 127.0.0.1 --port "$port" --nounixsocket \
  --setParameter ttlMonitorSleepSecs=1 >server.log 2>&1 &
server=$!
cat > leader.js <<'END'
const { Leader } = require("mongo-leader");
const { MongoClient } = require("mongodb");
(async () => {
  const client = await MongoClient.connect(`mongodb://127.0.0.1:${process.argv[2]}`);
  const leaders = new Set();
  let elections = 0, overlaps = 0;
  for (const name of ["a", "b"]) {
    const instance = new Leader(client.db("test"), { ttl: 4000, wait: 100 });
    instance.on("elected", () => {
      elections++;
      overlaps += leaders.add(name).size > 1;
    });
    instance.on("revoked", () => leaders.delete(name));
    await instance.start();
  }
  await new Promise((resolve) => setTimeout(resolve, 30000));
  console.log(`elections in 30 s: ${elections}, while the old leader was not revoked: ${overlaps}`);
  process.exit();
})();
END
observed=$(timeout 90 node leader.js "$port")
printf 'mongo-leader 1.6.7\nexpected: one election\nobserved: %s\n' "$observed"
[[ "$observed" == *"not revoked: "[1-9]* ]] || { echo "The behaviour has changed."; exit 1; }
