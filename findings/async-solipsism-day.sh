#!/usr/bin/env bash
# async-solipsism 0.10 (PyPI): in simulated time, a sleep of one day counts as a deadlock.
#
# `SleepForeverError` is documented for a loop that can never wake up again. But asyncio limits
# each wait to 24 hours, and the library takes a wait of that length for an endless one. The same
# sleep succeeds if another timer happens to be due in the middle of it.
#
# Output seen:
#   86399 s: wakes, 86400 s: SleepForeverError, 86400 s with a timer at noon: wakes
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv python || exit 2
python/bin/pip install --quiet --disable-pip-version-check async-solipsism==0.10 || exit 2
observed=$(timeout 30 python/bin/python - <<'END'
import asyncio
from async_solipsism import EventLoop, SleepForeverError

def sleep(seconds, timer=None):
    loop = EventLoop()
    if timer:
        loop.call_later(timer, lambda: None)
    try:
        return loop.run_until_complete(asyncio.sleep(seconds, "wakes"))
    except SleepForeverError:
        return "SleepForeverError"

print(f"86399 s: {sleep(86399)}, 86400 s: {sleep(86400)},",
      f"86400 s with a timer at noon: {sleep(86400, 43200)}")
END
)
printf 'async-solipsism 0.10\nexpected: all sleeps wake\nobserved: %s\n' "$observed"
same="86399 s: wakes, 86400 s: SleepForeverError, 86400 s with a timer at noon: wakes"
[ "$observed" = "$same" ] || { echo "The behaviour has changed."; exit 1; }
