#!/usr/bin/env bash
# aiodiskqueue 0.1.2 (PyPI): after a restart, `join` returns although the queue still has items.
#
# The queue promises that its items survive a restart, and the interface of `asyncio.Queue`. It
# loads the items, but starts its count of unfinished tasks at zero. So `join` does not wait for
# them, and the `task_done` of a worker that has handled one raises an error.
#
# Output seen:
#   before the restart: 3 items, join waits
#   after the restart: 2 items, join returns
#   the first task_done: task_done() called too many times
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --target packages aiodiskqueue==0.1.2 \
  aiodbm==0.4.2 >install.log 2>&1 || { cat install.log; exit 2; }
cat > restart.py <<'END'
import asyncio
import sys

from aiodiskqueue import Queue

async def main(phase):
    queue = await Queue.create("jobs")
    if phase == "before":
        for job in range(3):
            await queue.put(job)
    done, _ = await asyncio.wait([asyncio.create_task(queue.join())], timeout=1)
    print(f"{phase} the restart: {queue.qsize()} items, join {'returns' if done else 'waits'}")
    await queue.get()
    try:
        await queue.task_done()
    except ValueError as error:
        print(f"the first task_done: {error}")

asyncio.run(main(sys.argv[1]))
END
export PYTHONPATH=packages
observed=$(for phase in before after; do timeout 30 python3 restart.py $phase; done)
printf 'aiodiskqueue 0.1.2\nexpected: join waits both times\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"3 items, join waits"*"2 items, join returns"*"too many times" ]] ||
  { echo "The behaviour has changed."; exit 1; }
