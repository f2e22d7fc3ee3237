#!/usr/bin/env bash
# seedloop 0.4.1 (PyPI): a failed assertion in a task that a node has spawned fails no seed.
#
# A run fails if the `run` method of a node raises an error. If the node handles each request in a
# task of its own, as servers do, the same error at most reaches standard error. `check` then
# reports that all seeds passed, also with `audit=True`. The script runs the same node on simloop
# 0.2.2 for comparison.
#
# Output seen:
#   seedloop, inline: two leaders
#   seedloop, spawned: 100 seeds pass
#   simloop, spawned: two leaders
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Python"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge python=3.12.15 pip \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/python -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  seedloop==0.4.1 simloop==0.2.2 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > scenario.py <<'END'
import asyncio
import logging

import seedloop
import simloop

logging.disable()  # The verdict is the same with the log, which is long.

class Node:
    async def handle(self):
        assert False, "two leaders"

    async def run(self):
        if style == "inline":
            await self.handle()
        else:
            asyncio.create_task(self.handle())
        await asyncio.sleep(5)

async def scenario(world):
    world.start(Node())
    await world.run_for(seconds=10)

for style in "inline", "spawned":
    result = seedloop.check(scenario, seeds=100, on_failure="return", audit=True)
    print(f"seedloop, {style}: {result.error or f'{result.checked} seeds pass'}")
try:
    simloop.SimLoop(seed=0).run_until_complete(Node().run())
except AssertionError as error:
    print(f"simloop, spawned: {error}")
END
observed=$(PYTHONPATH=packages timeout 60 env/bin/python scenario.py)
printf 'seedloop 0.4.1\nexpected: three failures\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"inline: two leaders"*"100 seeds pass"*"spawned: two leaders" ]] ||
  { echo "The behaviour has changed."; exit 1; }
