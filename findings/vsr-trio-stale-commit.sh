#!/usr/bin/env bash
# vsr-trio 0.3.2 (PyPI): after a partition, the old primary acknowledges a write that only it has.
#
# In Viewstamped Replication, a replica that hears of a newer view must drop its uncommitted entries
# before it follows that view. Here it adopts the view from a heartbeat, keeps its log, and commits
# up to the number in the heartbeat. So it executes its own operation 1 instead of the cluster's,
# and tells the waiting client that it succeeded. One partition is enough. The package calls itself
# educational, and lists repair as missing, but this is a wrong answer and not a lagging replica.
#
# Output seen:
#   a: ok in view 1 as op 1; b: ok in view 1 as op 1; states: ['a'] ['b'] ['b']
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv env
env/bin/pip --quiet --disable-pip-version-check install vsr-trio==0.3.2 trio==0.30.0 || exit 2
cat > partition.py <<'END'
from pathlib import Path

import trio
from vsr.application import FunctionApplication
from vsr.model import Command, LocalRequest, VSRConfig
from vsr.replica import Replica
from vsr.storage import NodeStore

inboxes = [trio.open_memory_channel(1000) for _ in range(3)]

class Network:
    isolated = None

    async def send(self, source, target, message):
        if source == target or self.isolated not in (source, target):
            await inboxes[target][0].send(message)

    async def broadcast(self, source, message, *, include_self=False):
        for target in range(3):
            if include_self or target != source:
                await self.send(source, target, message)

async def put(replica, key):
    sender, replies = trio.open_memory_channel(1)
    await inboxes[replica.id][0].send(LocalRequest(key, 1, Command("put", key, "ok"), sender))
    return replies

async def main():
    network, config = Network(), VSRConfig(replica_count=3)
    store = FunctionApplication(lambda _: None, lambda kv, put: kv.setdefault(put.key, put.value))
    replicas = [Replica(i, config, network, NodeStore.open(Path(f"r{i}")), store) for i in range(3)]
    async with trio.open_nursery() as nursery:
        for replica, (_, inbox) in zip(replicas, inboxes):
            nursery.start_soon(replica.run, inbox)
        network.isolated = 0
        waiting = await put(replicas[0], "a")
        await trio.sleep(2.5)  # The other two elect replica 1.
        b = await (await put(replicas[1], "b")).receive()
        network.isolated = None
        a = await waiting.receive()
        await trio.sleep(1)
        for key, reply in ("a", a), ("b", b):
            print(f"{key}: {reply.result} in view {reply.view} as op {reply.op}", end="; ")
        print("states:", *(list(replica.kv) for replica in replicas))
        nursery.cancel_scope.cancel()

trio.run(main)
END
observed=$(timeout 30 env/bin/python partition.py)
printf 'vsr-trio 0.3.2\nexpected: no reply for a, or both keys everywhere\n'
printf 'observed: %s\n' "$observed"
seen="a: ok in view 1 as op 1; b: ok in view 1 as op 1; states: ['a'] ['b'] ['b']"
[ "$observed" = "$seen" ] || { echo "The behaviour has changed."; exit 1; }
