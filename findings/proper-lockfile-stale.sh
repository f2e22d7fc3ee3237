#!/usr/bin/env bash
# proper-lockfile 4.1.2 (npm): two processes take over the same stale lock.
#
# The README says that the lock is atomic, and lists only misuse as a way to get two holders. But a
# takeover has three steps: check the age, remove the lock, and create it. If two processes see the
# lock of a crashed holder, the slower one removes the new lock of the faster one. The script delays
# one `rmdir` by a second, as a busy machine would. The first holder is told at its next update, by
# default after five seconds.
#
# Output seen:
#   fast: acquired, slow: acquired, compromised so far: 0
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --prefix "$work" proper-lockfile@4.1.2 || exit 2
cat > takeover.js <<'END'
const { fork } = require("child_process");
const { once } = require("events");
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");
const lockfile = require("proper-lockfile");

async function main() {
  const start = async (role) => {
    const child = fork(__filename, [role]);
    await once(child, "message");
    return child;
  };
  const ask = async (child) => (child.send("lock"), (await once(child, "message"))[0]);
  const [crashed, fast, slow] = await Promise.all(["crashed", "fast", "slow"].map(start));
  await ask(crashed);
  crashed.kill("SIGKILL");
  await sleep(12000); // A lock is stale after ten seconds.
  const late = ask(slow);
  await sleep(500);
  const results = `fast: ${await ask(fast)}, slow: ${await late}`;
  await sleep(1000);
  const compromised = [fast, slow].filter((child) => child.exitCode !== null).length;
  console.log(`${results}, compromised so far: ${compromised}`);
  for (const child of [fast, slow]) child.kill();
}

function contender(role) {
  const rmdir = (...args) => setTimeout(fs.rmdir, 1000, ...args);
  const options = { onCompromised: () => process.exit(1) };
  if (role === "slow") options.fs = { ...fs, rmdir };
  process.on("message", () => lockfile.lock("data", options)
    .then(() => process.send("acquired"), (error) => process.send(error.code)));
  process.send("ready");
}

process.argv[2] ? contender(process.argv[2]) : main();
END
touch data
observed=$(timeout 60 node takeover.js)
printf 'proper-lockfile 4.1.2\nexpected: one of them gets ELOCKED\nobserved: %s\n' "$observed"
[ "$observed" = "fast: acquired, slow: acquired, compromised so far: 0" ] ||
  { echo "The behaviour has changed."; exit 1; }
