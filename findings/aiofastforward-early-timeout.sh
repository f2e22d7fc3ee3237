#!/usr/bin/env bash
# aiofastforward 0.0.26 (PyPI): two sleeps of one second exceed a timeout of five.
#
# `forward` fires all known timers up to its target before any task that they woke can run. The
# task starts its second sleep too late, so the result depends on the size of the steps. The README
# describes chains of sleeps within one `forward` as an intended use.
#
# Output seen:
#   real time: commits
#   six steps of 1 s: commits
#   one step of 6 s: times out
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  aiofastforward==0.0.26 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > scenario.py <<'END'
import asyncio

from aiofastforward import FastForward

async def two_phases():
    await asyncio.sleep(1)
    await asyncio.sleep(1)

async def client():
    try:
        await asyncio.wait_for(two_phases(), timeout=5)
        return "commits"
    except asyncio.TimeoutError:
        return "times out"

async def settle():
    loop = asyncio.get_running_loop()
    for _ in range(10):
        turn = loop.create_future()
        loop.call_soon(turn.set_result, None)
        await turn

async def simulate(steps):
    loop = asyncio.get_running_loop()
    with FastForward(loop) as forward:
        loop.call_later(6, lambda: None)  # `forward` needs a timer at or after its target.
        task = asyncio.create_task(client())
        for seconds in steps:
            await settle()
            await forward(seconds)
        return await task

print("real time:", asyncio.run(client()))
print("six steps of 1 s:", asyncio.run(simulate([1] * 6)))
print("one step of 6 s:", asyncio.run(simulate([6])))
END
observed=$(PYTHONPATH=packages timeout 60 python3 scenario.py)
printf 'aiofastforward 0.0.26\nexpected: three commits\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"time: commits"*"1 s: commits"*"6 s: times out" ]] ||
  { echo "The behaviour has changed."; exit 1; }
