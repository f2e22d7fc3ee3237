#!/usr/bin/env bash
# seedloop 0.4.1 (PyPI): after a partition, a reliable link continues with a gap.
#
# `reliable=True` stands for ordered delivery without loss. A partition drops such messages all the
# same, and later ones arrive as usual, without an error at either end. A TCP connection would
# deliver the missing ones late, or break.
#
# Output seen:
#   an hour after a partition of 50 ms: [1, 2, 4, 5]
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Python"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge python=3.12.15 pip \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/python -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  seedloop==0.4.1 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > scenario.py <<'END'
import asyncio

import seedloop

async def scenario(world):
    leader, follower = (world.net.bind(address, reliable=True) for address in (0, 1))
    for entry in range(1, 6):
        if entry == 3:
            world.net.partition({0}, {1})
        await leader.send(1, entry)
        await asyncio.sleep(0.05)
        world.net.heal()
    received = []
    try:
        while True:
            received.append((await asyncio.wait_for(follower.recv(), 3600))[1])
    except TimeoutError:
        print(f"an hour after a partition of 50 ms: {received}")

seedloop.replay(scenario, seed=1)
END
observed=$(PYTHONPATH=packages timeout 60 env/bin/python scenario.py)
printf 'seedloop 0.4.1\nexpected: a prefix of [1, 2, 3, 4, 5]\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"[1, 2, 4, 5]" ]] ||
  { echo "The behaviour has changed."; exit 1; }
