#!/usr/bin/env bash
# RQ 2.4.1: `allow_failure` has no effect if the dependency fails before its dependent is enqueued.
#
# A job that fails releases the dependents that allow it. But `enqueue` defers a new job unless its
# dependencies have succeeded. So the result depends on a race between the caller and the worker.
#
# In 3.1.0, the dependent runs in both orders.
#
# Output seen:
#   enqueued before the failure: finished
#   enqueued after the failure: deferred
set -euo pipefail
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
{
  python3 -m pip install --target packages --no-compile rq==2.4.1 redis==8.2.1 &&
    micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0
} >install.log 2>&1 || { cat install.log; exit 2; }

cat >depend.py <<'END'
from redis import Redis
from rq import Queue, SimpleWorker
from rq.job import Dependency

redis = Redis(unix_socket_path="redis.sock")
queue = Queue(connection=redis)


def work():
    SimpleWorker([queue], connection=redis).work(burst=True, logging_level="CRITICAL")


for order in ("before", "after"):
    failing = queue.enqueue("math.sqrt", -1)
    if order == "after":
        work()
    dependent = queue.enqueue("math.sqrt", 4, depends_on=Dependency([failing], allow_failure=True))
    work()
    assert failing.is_failed
    print(f"enqueued {order} the failure: {dependent.get_status().value}")
END

env/bin/redis-server --port 0 --unixsocket redis.sock --save '' >redis.log &
for _ in {1..100}; do [[ -S redis.sock ]] || sleep 0.1; done

echo "RQ 2.4.1"
echo "expected: the dependent runs in both orders"
echo "observed:"
PYTHONPATH=packages python3 depend.py | tee output
[[ $(sed 's/.*: //' output | xargs) = "finished deferred" ]] ||
  { echo "The behaviour has changed."; exit 1; }
