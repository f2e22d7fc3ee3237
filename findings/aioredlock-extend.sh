#!/usr/bin/env bash
# aioredlock 0.7.3 (PyPI): `extend` succeeds on a lock that another client has held in the meantime.
#
# The README says that a lock is valid until its timeout, and that `extend` raises an error if it
# cannot extend the lock. So a holder that may have paused calls `extend` before it writes. But
# `valid` stays true after the timeout, and `extend` simply acquires a free lock again. Nothing
# tells the first holder that its critical section was interrupted, and it overwrites the update of
# the second one. The Redlock algorithm extends a lock only if its key still exists.
#
# Output seen:
#   valid: True, extend: ok, counter after two increments: 1
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Valkey"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge valkey-server=9.1.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/valkey-server --port 0 --unixsocket "$work/socket" --save "" >server.log &
server=$!
for _ in {1..100}; do [ -S socket ] || sleep 0.1; done
python3 -m pip --quiet --disable-pip-version-check install --target packages aioredlock==0.7.3 \
  aioredis==1.3.1 >install.log 2>&1 || { cat install.log; exit 2; }
cat > extend.py <<'END'
import asyncio, os
from aioredlock import Aioredlock, LockError

async def main():
    first, second = (Aioredlock([f"unix://{os.getcwd()}/socket"]) for _ in range(2))
    counter = 0
    lock = await first.lock("counter", lock_timeout=2)
    seen = counter
    await asyncio.sleep(2.5)  # The first holder pauses, and its lock expires.
    async with await second.lock("counter", lock_timeout=10):
        valid = lock.valid
        counter += 1
    try:
        await lock.extend()
        extend, counter = "ok", seen + 1
    except (LockError, RuntimeError):
        extend = "refused"
    print(f"valid: {valid}, extend: {extend}, counter after two increments: {counter}")
    await first.destroy()
    await second.destroy()

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 extend.py)
printf 'aioredlock 0.7.3\nexpected: valid: False, extend: refused\nobserved: %s\n' "$observed"
[ "$observed" = "valid: True, extend: ok, counter after two increments: 1" ] ||
  { echo "The behaviour has changed."; exit 1; }
