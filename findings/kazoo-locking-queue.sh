#!/usr/bin/env bash
# kazoo 2.11.0 (PyPI): after its session has ended, a worker gets the same finished job each time.
#
# The documentation of LockingQueue says that a lock can be lost with the session, and that
# `holds_lock` then returns False. Once another worker has finished the job, it raises NoNodeError
# instead. So do `consume` and `release`, before they forget the job. No method drops it, and `get`
# keeps returning it, although the queue holds only a different one.
#
# Output seen:
#   holds_lock: NoNodeError, consume: NoNodeError, release: NoNodeError
#   its next jobs: first first first, a new worker's: second
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v java >/dev/null || { echo "needs java"; exit 2; }
apt-get download --quiet libzookeeper-java=3.8.0-11+deb12u2 libsnappy-java=1.1.8.3-1 \
  libslf4j-java=1.7.32-1 libdropwizard-metrics-java=3.2.6-1 libcommons-io-java=2.11.0-2 \
  >download.log 2>&1 ||
  { cat download.log; echo "needs apt-get of Debian 12, with fresh lists"; exit 2; }
for package in *.deb; do dpkg -x "$package" .; done
python3 -m pip --quiet --disable-pip-version-check install --target packages kazoo==2.11.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
export PORT=$((20000 + RANDOM % 10000))
printf '%s\n' tickTime=500 dataDir=data admin.enableServer=false clientPort=$PORT \
  clientPortAddress=127.0.0.1 >zoo.cfg
jars=$(printf 'usr/share/java/%s.jar:' zookeeper-jute zookeeper slf4j-api slf4j-simple \
  metrics-core snappy-java commons-io)
java -XX:TieredStopAtLevel=1 -cp "$jars" org.apache.zookeeper.server.ZooKeeperServerMain zoo.cfg \
  >server.log 2>&1 &
server=$!
cat > worker.py <<'END'
import os
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

def worker():
    client = KazooClient(f"127.0.0.1:{os.environ['PORT']}")
    client.start(timeout=60)
    return client.LockingQueue("/jobs")

def outcome(method):
    try:
        return f"{method.__name__}: {method()}"
    except KazooException as error:
        return f"{method.__name__}: {type(error).__name__}"

queue, other = worker(), worker()
queue.put_all([b"first", b"second"])
assert queue.get(10) == b"first"
queue.client.stop()  # The session ends, and the client gets a new one, as after an expiry.
queue.client.start()
assert other.get(10) == b"first" and other.consume()
print(", ".join(map(outcome, [queue.holds_lock, queue.consume, queue.release])))
jobs = " ".join(queue.get(10).decode() for _ in range(3))
print(f"its next jobs: {jobs}, a new worker's: {worker().get(10).decode()}")
END
observed=$(PYTHONPATH=packages timeout 90 python3 worker.py 2>client.log) ||
  { tail client.log; exit 1; }
printf 'kazoo 2.11.0\nexpected: False three times, then the second job\nobserved:\n%s\n' "$observed"
[ "$observed" = "holds_lock: NoNodeError, consume: NoNodeError, release: NoNodeError
its next jobs: first first first, a new worker's: second" ] ||
  { echo "The behaviour has changed."; exit 1; }
