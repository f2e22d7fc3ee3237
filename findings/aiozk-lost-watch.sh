#!/usr/bin/env bash
# aiozk 0.32.0 (PyPI): a client that reconnects while it waits for a lock misses the release.
#
# ZooKeeper forgets the watches of a connection, so a client registers them again when it resumes
# its session. aiozk does that for watches on creation, data and children, but not for those on
# deletion, with which its locks wait. The waiter is first in line, but is never told, and
# blocks all clients behind it. A proxy breaks the connection once, and the session survives.
#
# Output seen:
#   unbroken: clients in line: 1, the waiter has the lock after 10 s: True
#   reconnected: clients in line: 1, the waiter has the lock after 10 s: False
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || { kill "$server"; wait "$server"; } || true; rm -rf "$work"' EXIT
cd "$work"
jars=/usr/share/java
export CLASSPATH=$jars/zookeeper.jar:$jars/metrics-core.jar:$jars/snappy-java.jar
command -v java >/dev/null && [ -e $jars/zookeeper.jar ] ||
  { echo "needs Debian's libzookeeper-java (seen with 3.8.0) and default-jre-headless"; exit 2; }
python3 -m pip --quiet --disable-pip-version-check install --target packages aiozk==0.32.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
port=$((20000 + RANDOM % 10000))
printf '%s\n' dataDir=data tickTime=2000 admin.enableServer=false clientPortAddress=127.0.0.1 \
  "clientPort=$port" >zoo.cfg
java -XX:TieredStopAtLevel=1 org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg \
  >server.log 2>&1 &
server=$!
for _ in {1..300}; do
  (exec 3<>"/dev/tcp/127.0.0.1/$port" && echo srvr >&3 && grep -q Mode <&3) 2>/dev/null && break
  sleep 0.1
done
cat > watch.py <<'END'
import asyncio
import contextlib
import sys

from aiozk import ZKClient

PORT, links = int(sys.argv[1]), []

async def copy(reader, writer):
    with contextlib.suppress(OSError, asyncio.CancelledError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()

async def forward(reader, writer):
    server_reader, server_writer = await asyncio.open_connection("127.0.0.1", PORT)
    links.append(writer)
    await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))

async def main():
    proxy = await asyncio.start_server(forward, "127.0.0.1", 0)
    holder = ZKClient(f"127.0.0.1:{PORT}")
    waiter = ZKClient(f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}", session_timeout=20)
    await holder.start()
    await waiter.start()
    session = waiter.session.session_id
    for name in "unbroken", "reconnected":
        lock = holder.recipes.Lock(f"/{name}")
        await lock.acquire()
        waiting = asyncio.create_task(waiter.recipes.Lock(f"/{name}").acquire())
        await asyncio.sleep(2)
        if name == "reconnected":
            count = len(links)
            links[-1].close()
            while len(links) == count:
                await asyncio.sleep(0.1)
        await waiter.exists("/")  # The connection works.
        assert waiter.session.session_id == session
        await lock.release()
        done, _ = await asyncio.wait([waiting], timeout=10)
        line = len(await waiter.get_children(f"/{name}"))
        print(f"{name}: clients in line: {line}, the waiter has the lock after 10 s: {bool(done)}")
        waiting.cancel()
    await waiter.close()
    await holder.close()

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 watch.py "$port" 2>client.log) ||
  { cat client.log; exit 1; }
printf 'aiozk 0.32.0\nexpected: True both times\nobserved:\n%s\n' "$observed"
[[ "$observed" == "unbroken:"*"True"*"reconnected: clients in line: 1,"*"False" ]] ||
  { echo "The behaviour has changed."; exit 1; }
