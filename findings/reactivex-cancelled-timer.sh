#!/usr/bin/env bash
# RxPY 6.2.0: a timer of `AsyncIOThreadSafeScheduler` fires long after another thread cancelled it.
#
# From another thread, `dispose` is meant to hand the cancellation to the event loop. But a thread
# that has no loop of its own is taken for the loop's thread, and cancels directly. If the loop is
# just then arming the timer, the cancellation is lost. The script widens that window with a loop
# that is slow to arm a timer. As a control, it cancels from a thread that runs another loop.
#
# Output seen:
#   observed: from a plain thread it fires, and from a thread with another loop it is cancelled
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v python3 >/dev/null || { echo "needs python3"; exit 2; }
python3 -m pip install --target packages reactivex==6.2.0 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > cancel.py <<'END'
import asyncio, threading, time
from reactivex.scheduler.eventloop import AsyncIOThreadSafeScheduler

arming = threading.Event()

class SlowLoop(asyncio.SelectorEventLoop):
    def call_later(self, *arguments, **options):
        arming.set()
        time.sleep(0.5)
        return super().call_later(*arguments, **options)

loop = SlowLoop()
threading.Thread(target=loop.run_forever, daemon=True).start()

def cancel_timer():
    fired = threading.Event()
    arming.clear()
    timer = AsyncIOThreadSafeScheduler(loop).schedule_relative(1, lambda *_: fired.set())
    arming.wait()
    timer.dispose()
    return "fires" if fired.wait(3) else "is cancelled"

async def cancel_timer_in_loop():
    return cancel_timer()

print(f"from a plain thread it {cancel_timer()}, "
      f"and from a thread with another loop it {asyncio.run(cancel_timer_in_loop())}")
END
observed=$(PYTHONPATH=packages python3 cancel.py)
printf 'RxPY 6.2.0\nexpected: the timer is cancelled from any thread\nobserved: %s\n' "$observed"
[ "$observed" = "from a plain thread it fires, and from a thread with another loop it is cancelled" ] ||
  { echo "The behaviour has changed."; exit 1; }
