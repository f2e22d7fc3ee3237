#!/usr/bin/env bash
# node-redisson 1.0.4 (npm): after `forceUnlock`, the next holder's lock expires while it is held.
#
# A watchdog renews a lock for as long as its holder runs. It keeps one queue of holders for each
# name, and `forceUnlock` leaves the evicted holder at the head of that queue. When the renewal for
# that holder fails, the watchdog drops the whole queue, including the rightful holder in the same
# process. A third caller then gets the lock too. After an ordinary `unlock`, it has to wait.
#
# Output seen:
#   after unlock: the third caller waits
#   after forceUnlock: the third caller gets the lock too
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
  node-redisson@1.0.4 ioredis@5.6.1 || exit 2
cat > watchdog.js <<'END'
const { Redisson } = require("node-redisson");
const redisson = new Redisson({
  redis: { options: { path: `${process.cwd()}/socket` } },
  lockWatchdogTimeout: 3000n,
});
(async () => {
  for (const release of ["unlock", "forceUnlock"]) {
    const [first, second, third] = [1, 2, 3].map(() => redisson.getLock(release));
    await first.lock();
    await first[release]();
    await second.lock(); // It never unlocks.
    await new Promise((resolve) => setTimeout(resolve, 5000));
    const result = (await third.tryLock(100, 1000)) ? "gets the lock too" : "waits";
    console.log(`after ${release}: the third caller ${result}`);
  }
  process.exit();
})();
END
observed=$(timeout 60 node watchdog.js)
printf 'node-redisson 1.0.4\nexpected: the third caller waits\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"caller waits"*"forceUnlock: the third caller gets the lock too" ]] ||
  { echo "The behaviour has changed."; exit 1; }
