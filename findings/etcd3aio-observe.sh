#!/usr/bin/env bash
# etcd3aio 0.3.0 (PyPI): `Election.observe` announces candidates that lost, and misses handovers.
#
# Its documentation promises a response each time that a new leader is elected. It passes on every
# write below the prefix of the election, and each candidate writes its key when it starts to wait.
# A handover only deletes a key, so it is filtered out. An observer therefore always follows the
# candidate that joined last. `Election.leader` is right.
#
# Output seen:
#   a campaigns: the leader is a, the observer last heard of a
#   b campaigns: the leader is a, the observer last heard of b
#   c campaigns: the leader is a, the observer last heard of c
#   a resigns: the leader is b, the observer last heard of c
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
python3 -m pip --quiet --disable-pip-version-check install --target packages etcd3aio==0.3.0 \
  grpcio==1.85.1 protobuf==7.36.2 >install.log 2>&1 || { cat install.log; exit 2; }
cat > observe.py <<'END'
import asyncio
import sys

from etcd3aio import Etcd3Client

async def main():
    async with Etcd3Client([f"127.0.0.1:{sys.argv[1]}"]) as client:
        election, heard, tasks = client.election("job"), [], {}

        async def observe():
            async for response in election.observe():
                heard.extend(event.kv.value.decode() for event in response.events)

        async def campaign(name):
            async with client.election("job", value=name.encode(), ttl=60):
                await asyncio.sleep(60)

        async def report(step):
            await asyncio.sleep(2)
            leader = (await election.leader()).kvs[0].value.decode()
            print(f"{step}: the leader is {leader}, the observer last heard of {heard[-1]}")

        tasks["observer"] = asyncio.create_task(observe())
        await asyncio.sleep(2)
        for name in "abc":
            tasks[name] = asyncio.create_task(campaign(name))
            await report(f"{name} campaigns")
        tasks["a"].cancel()
        await report("a resigns")
        for task in tasks.values():
            task.cancel()
        await asyncio.wait(tasks.values())

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 observe.py "$port")
printf 'etcd3aio 0.3.0\nexpected: the observer hears of a, then of b\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"is a, the observer last heard of b"*"is b, the observer last heard of c" ]] ||
  { echo "The behaviour has changed."; exit 1; }
