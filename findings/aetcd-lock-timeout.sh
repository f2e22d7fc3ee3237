#!/usr/bin/env bash
# aetcd 1.0.0 (PyPI): after waiting for ten seconds, `async with lock` enters without the lock.
#
# The context manager is the documented way to use a lock. It calls `acquire` with its default
# timeout, and ignores that the result is False. So a second client runs its critical section while
# the first still holds the lock, without any fault and long before the lease of 60 seconds expires.
#
# Output seen:
#   the second client has entered after 10 s: the first holds the lock: True, the second: False
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || { kill "$server"; wait "$server"; } || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs etcd"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge etcd=3.4.16 \
  >install.log 2>&1 || { cat install.log; exit 2; }
port=$((20000 + RANDOM % 10000))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=$client
env/bin/etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" \
  --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
  --initial-cluster "default=$peer" >server.log 2>&1 &
server=$!
for _ in {1..100}; do
  env/bin/etcdctl endpoint health >/dev/null 2>&1 && break
  kill -0 "$server" || { tail server.log; exit 2; }
  sleep 0.1
done
python3 -m pip --quiet --disable-pip-version-check install --target packages aetcd==1.0.0 \
  grpcio==1.85.1 protobuf==7.36.2 >install.log 2>&1 || { cat install.log; exit 2; }
cat > lock.py <<'END'
import asyncio
import sys
import time

import aetcd

async def main():
    address = "127.0.0.1", int(sys.argv[1])
    async with aetcd.Client(*address) as one, aetcd.Client(*address) as other:
        async with one.lock(b"job", ttl=60) as first:
            began = time.monotonic()
            async with asyncio.timeout(30), other.lock(b"job", ttl=60) as second:
                print(f"the second client has entered after {time.monotonic() - began:.0f} s: "
                      f"the first holds the lock: {await first.is_acquired()}, "
                      f"the second: {await second.is_acquired()}")

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 lock.py "$port")
printf 'aetcd 1.0.0\nexpected: the second client waits, or gets an exception\n'
printf 'observed: %s\n' "$observed"
[[ "$observed" == *"has entered"*"the first holds the lock: True, the second: False" ]] ||
  { echo "The behaviour has changed."; exit 1; }
