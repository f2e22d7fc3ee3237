#!/usr/bin/env bash
# @markwylde/liferaft 1.4.0 (npm): with a log, one term of Raft can have two leaders.
#
# A server checks that it hasn't voted, awaits a read of its log, and only then notes its vote. A
# second request that arrives during the read passes the check too. Here A and B can't reach each
# other, and their requests reach C together. Both win, and both commit an entry with index 1.
# No message is forged or repeated. Without a log, the same election has one winner.
#
# Output seen:
#   without a log: A leads term 1
#   with a log: A leads term 1, B leads term 1, A commits x at index 1, B commits y at index 1
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  @markwylde/liferaft@1.4.0 leveldown@6.1.1 || exit 2
cat > elect.js <<'END'
const Raft = require("@markwylde/liferaft");
const Log = process.argv[2] === "log" ? require("@markwylde/liferaft/log") : undefined;
const pause = () => new Promise((resolve) => setTimeout(resolve, 1000));
const copy = (packet) => JSON.parse(JSON.stringify(packet));
const servers = {}, requests = [], events = [];
for (const name of "ABC") { // Long timeouts: the script starts the elections.
  servers[name] = new Raft(name, { Log, path: name, "election min": 6e4, "election max": 9e4 });
}
for (const from of "ABC") for (const to of "ABC") {
  servers[from].join(to, (packet, reply) => {
    if (from !== "C" && to !== "C") return;
    const deliver = () => servers[to].emit("data", copy(packet), (answer) => {
      setImmediate(reply, undefined, answer && copy(answer));
    });
    if (packet.type === "vote") requests.push(deliver);
    else setImmediate(deliver);
  });
}
(async () => {
  await servers.A.promote();
  await servers.B.promote();
  for (const deliver of requests) setImmediate(deliver);
  await pause();
  const leaders = Object.values(servers).filter((server) => server.state === Raft.LEADER);
  for (const { address, term } of leaders) events.push(`${address} leads term ${term}`);
  if (Log) for (const leader of leaders) {
    await leader.command(leader.address === "A" ? "x" : "y");
    await pause();
    const { committed, command, index } = await leader.log.getLastEntry();
    if (committed) events.push(`${leader.address} commits ${command} at index ${index}`);
  }
  console.log(events.join(", "));
  process.exit();
})();
END
without=$(timeout 30 node elect.js)
with=$(timeout 30 node elect.js log)
printf '@markwylde/liferaft 1.4.0\nexpected: one leader in term 1\n'
printf 'observed without a log: %s\nobserved with a log: %s\n' "$without" "$with"
[ "$without" = "A leads term 1" ] &&
  [ "$with" = "A leads term 1, B leads term 1, A commits x at index 1, B commits y at index 1" ] ||
  { echo "The behaviour has changed."; exit 1; }
