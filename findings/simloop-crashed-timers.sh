#!/usr/bin/env bash
# simloop 0.2.2 (PyPI): the timers of a crashed host keep firing, and write to its disk.
#
# A crash cancels the tasks of a host, but not what it has scheduled with `call_later`, and its disk
# still accepts writes. A store that acknowledges a write at once and saves it from a timer a second
# later thus survives a crash in between. The same store with a sleeping task loses the write, as
# both would on a real machine.
#
# Output seen:
#   task: down from 0.5 s to 10 s, the disk has {}
#   timer: down from 0.5 s to 10 s, the disk has {'saved at': 1.0}
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Python"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge python=3.12.15 pip \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/python -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  simloop==0.2.2 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > scenario.py <<'END'
import asyncio

from simloop import SimLoop

async def main(style):
    loop = asyncio.get_running_loop()
    host = loop.net.host("store")
    loop.net.set_disk("store", buffered=True)

    def save():
        host.disk["saved at"] = loop.time()
        host.disk.sync()

    async def store():
        if style == "timer":
            loop.call_later(1, save)
        else:
            await asyncio.sleep(1)
            save()

    host.create_task(store())
    await asyncio.sleep(0.5)
    host.crash()
    await asyncio.sleep(9.5)
    host.restart()
    print(f"{style}: down from 0.5 s to 10 s, the disk has {dict(host.disk)}")

for style in "task", "timer":
    loop = SimLoop(seed=1)
    loop.run_until_complete(main(style))
    loop.close()
END
observed=$(PYTHONPATH=packages timeout 60 env/bin/python scenario.py)
printf 'simloop 0.2.2\nexpected: two empty disks\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"has {}"*"has {'saved at': 1.0}" ]] ||
  { echo "The behaviour has changed."; exit 1; }
