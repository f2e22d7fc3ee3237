#!/usr/bin/env bash
# happn-swim 1.0.3 (npm): members that agree on the membership report different checksums.
#
# The checksum shows whether gossip has converged. It sorts the members by port alone, and keeps
# ties in the order in which each node learnt of them, with itself last. A test on one machine gives
# each member its own port, and passes. With one port on all hosts, as in the README, every member
# has another checksum.
#
# Output seen:
#   one address, three ports: 1 distinct member lists, 1 distinct checksums
#   three addresses, one port: 1 distinct member lists, 3 distinct checksums
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" happn-swim@1.0.3 ||
  exit 2
cat > converge.js <<'END'
const Swim = require("happn-swim");
const { setTimeout: sleep } = require("timers/promises");
const hosts = process.argv.slice(2);
const timeouts = { joinTimeout: 5000, pingTimeout: 5000, pingReqTimeout: 5000, interval: 100 };
(async () => {
  const nodes = [];
  for (const host of hosts) {
    const node = new Swim({ local: { host }, ...timeouts });
    // The library listens on all addresses. Give each member its own one, as a real host has.
    const socket = node.net.udpSocket, bind = socket.bind.bind(socket);
    socket.bind = (port, done) => bind(port, host.split(":")[0], done);
    await new Promise((done) => node.bootstrap(hosts.slice(0, nodes.length), done));
    nodes.push(node);
  }
  await sleep(3000);
  const distinct = (view) => new Set(nodes.map(view)).size;
  const members = (node) =>
    node.members(true).map((one) => `${one.host} ${one.state} ${one.incarnation}`).sort().join();
  console.log(
    `${distinct(members)} distinct member lists,`,
    `${distinct((node) => node.checksum())} distinct checksums`,
  );
  process.exit();
})();
END
ports=$(timeout 30 node --no-deprecation converge.js 127.0.0.1:2791{1,2,3})
addresses=$(timeout 30 node --no-deprecation converge.js 127.0.0.{1,2,3}:27911)
printf 'happn-swim 1.0.3\nexpected: one checksum in both cases\nobserved:\n'
printf 'one address, three ports: %s\nthree addresses, one port: %s\n' "$ports" "$addresses"
[ "$ports" = "1 distinct member lists, 1 distinct checksums" ] &&
  [ "$addresses" = "1 distinct member lists, 3 distinct checksums" ] ||
  { echo "The behaviour has changed."; exit 1; }
