#!/usr/bin/env bash
# kazoo 2.11.0 (PyPI): if a connection to ZooKeeper breaks, `counter += 1` can add 2.
#
# The documentation says that changes are atomic, and are retried if there was a concurrent change.
# Here there is one client. Its conditional write succeeds, but the reply is lost. kazoo takes the
# unknown outcome for a failure, reads the new value, and adds to it again. The caller sees no
# error, so a history records one successful increment.
#
# Output seen:
#   after one increment of 0: 2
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
cat > counter.py <<'END'
import contextlib, os, select, socket, threading
from kazoo.client import KazooClient

SET_DATA = (5).to_bytes(4, "big")
listener = socket.create_server(("127.0.0.1", 0))

def proxy():
    """Forwards everything except the reply to the first write, where it disconnects."""
    writes = 0
    while True:
        with contextlib.suppress(OSError), listener.accept()[0] as client, \
                socket.create_connection(("127.0.0.1", os.environ["PORT"])) as server:
            lose_reply = False
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(65536)
                if not data or (source is server and lose_reply):
                    break
                if source is client and data[8:12] == SET_DATA:
                    writes += 1
                    lose_reply = writes == 1
                (server if source is client else client).sendall(data)

threading.Thread(target=proxy, daemon=True).start()
zookeeper = KazooClient(f"127.0.0.1:{listener.getsockname()[1]}")
zookeeper.start(timeout=60)
counter = zookeeper.Counter("/counter")
before = counter.value
counter += 1
print(f"after one increment of {before}: {counter.value}")
zookeeper.stop()
END
observed=$(PYTHONPATH=packages timeout 90 python3 counter.py 2>client.log) ||
  { tail client.log; exit 1; }
printf 'kazoo 2.11.0\nexpected: 1, or an error\nobserved: %s\n' "$observed"
[ "$observed" = "after one increment of 0: 2" ] || { echo "The behaviour has changed."; exit 1; }
