#!/usr/bin/env bash
# ioredis-mock 8.13.1 (npm): a follower of a stream misses the entries after the ninth.
#
# The follower reads after each of twelve appends, from the last id that it has seen. The mock
# numbers entries from 1 and compares ids as strings, so "10-0" precedes "9-0". It also delivers an
# entry only once, so a second reader, from the start, gets only what the first has missed. Its
# table of compatibility lists XREAD as supported.
#
# Output seen:
#   Valkey: follower 1,2,3,4,5,6,7,8,9,10,11,12; second reader 1,2,3,4,5,6,7,8,9,10,11,12
#   mock: follower 1,2,3,4,5,6,7,8,9; second reader 10,11,12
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
  ioredis-mock@8.13.1 ioredis@5.6.1 || exit 2
cat > scenario.js <<'END'
const Redis = require("ioredis");
const Mock = require("ioredis-mock");
(async () => {
  const clients = { Valkey: new Redis({ path: `${process.cwd()}/socket` }), mock: new Mock() };
  for (const [name, client] of Object.entries(clients)) {
    const read = async (id) => (await client.xread("STREAMS", "log", id))?.[0][1] ?? [];
    const show = (entries) => entries.map(([, fields]) => fields[1]);
    const seen = [];
    for (let entry = 1; entry <= 12; entry++) {
      await client.xadd("log", "*", "n", entry);
      seen.push(...(await read(seen.at(-1)?.[0] ?? "0-0")));
    }
    console.log(`${name}: follower ${show(seen)}; second reader ${show(await read("0-0"))}`);
  }
  process.exit();
})();
END
observed=$(timeout 60 node scenario.js)
printf 'ioredis-mock 8.13.1\nexpected: the same entries from both\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"12; second reader 1,2,"*"mock: "*"8,9; second reader 10,11,12" ]] ||
  { echo "The behaviour has changed."; exit 1; }
