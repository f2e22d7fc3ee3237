#!/usr/bin/env bash
# pysyncobj 0.3.17 (PyPI): `pop` of a replicated set removes another element on each replica.
#
# Raft replicates the command, and each replica calls `pop` of its own Python set. The order of
# strings in a set depends on a hash seed that Python draws for each process. The replicas differ
# from then on, without an error. A test with all replicas in one process can't see it. The script
# fixes the seeds only to get the same output each time: equal seeds first, then different ones.
#
# Output seen:
#   different elements removed: 1 with equal seeds, 3 with different seeds
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv python || exit 2
python/bin/pip install --quiet --disable-pip-version-check pysyncobj==0.3.17 || exit 2
cat > replica.py <<'END'
import pathlib, sys, time
from pysyncobj import SyncObj
from pysyncobj.batteries import ReplSet

def wait(condition):
    while not condition():
        time.sleep(0.05)

port, me = int(sys.argv[1]), int(sys.argv[2])
peers = [f"127.0.0.1:{port + number}" for number in range(3)]
all_jobs = {f"job{number}" for number in range(100)}
jobs = ReplSet()
node = SyncObj(peers.pop(me), peers, consumers=[jobs])
if me == 0:
    wait(lambda: node.getStatus()["leader"])
    jobs.update(all_jobs, sync=True)
    jobs.pop(sync=True)
wait(lambda: len(jobs) == 99)
pathlib.Path(f"{port}.{me}").write_text(" ".join(all_jobs - jobs.rawData()) + "\n")
wait(lambda: len(list(pathlib.Path().glob(f"{port}.?"))) == 3)
END
removed() { # The first port, and the hash seeds of the three replicas.
  local port=$1 me=0 seed
  for seed in "${@:2}"; do
    PYTHONHASHSEED=$seed timeout 30 python/bin/python replica.py "$port" "$me" &
    me=$((me + 1))
  done
  wait
  sort -u "$port".? | wc -l
}
port=$((20000 + RANDOM % 10000))
observed="different elements removed: $(removed "$port" 1 1 1) with equal seeds"
observed+=", $(removed $((port + 3)) 1 2 3) with different seeds"
printf 'pysyncobj 0.3.17\nexpected: all three replicas remove the same element\n'
printf 'observed: %s\n' "$observed"
[ "$observed" = "different elements removed: 1 with equal seeds, 3 with different seeds" ] ||
  { echo "The behaviour has changed."; exit 1; }
