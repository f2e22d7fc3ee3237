#!/usr/bin/env bash
# Dramatiq 2.2.1 with redis 8.2.1 (PyPI): one lost reply of Redis strands a message for as long as
# its worker lives.
#
# A worker fetches messages with a script, which also notes them as that worker's. They go back to
# the queue only when its heartbeat ends. But a worker that loses the reply reconnects under the same
# ID, and keeps its heartbeat up. Here, a proxy closes the connection in place of one such reply.
# The worker runs the next message, and the first one waits for ten times `heartbeat_timeout`,
# although each command looks for the messages of dead workers.
#
# Output seen:
#   ran: ['second'], left in Redis: 1
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Valkey"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge valkey-server=9.1.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/valkey-server --port 0 --unixsocket "$work/socket" --save "" >server.log &
server=$!
for _ in {1..100}; do [ -S socket ] || sleep 0.1; done
python3 -m pip --quiet --disable-pip-version-check install --target packages dramatiq==2.2.1 \
  redis==8.2.1 >install.log 2>&1 || { cat install.log; exit 2; }
cat > fetch.py <<'END'
import asyncio, os, threading, time
import dramatiq, redis
from dramatiq.brokers.redis import RedisBroker

lost, ran = threading.Event(), []

async def copy(reader, writer, may_lose):
    while data := await reader.read(65536):
        if may_lose and b"first" in data and not lost.is_set():
            lost.set()
            break
        writer.write(data)
    writer.close()

async def proxy(reader, writer):
    replies, requests = await asyncio.open_unix_connection("socket")
    await asyncio.gather(copy(reader, requests, False), copy(replies, writer, True))

loop = asyncio.new_event_loop()
loop.run_until_complete(asyncio.start_unix_server(proxy, "proxy"))
threading.Thread(target=loop.run_forever, daemon=True).start()

broker = RedisBroker(url=f"unix://{os.getcwd()}/proxy",
                     heartbeat_timeout=2000, maintenance_chance=1_000_000, middleware=[])
note = dramatiq.actor(lambda text: ran.append(text), actor_name="note", broker=broker)
worker = dramatiq.Worker(broker, worker_timeout=100)
worker.start()
note.send("first")
assert lost.wait(10)
note.send("second")
time.sleep(20)
left = redis.Redis(unix_socket_path="socket").hlen("dramatiq:default.msgs")
print(f"ran: {sorted(ran)}, left in Redis: {left}")
worker.stop()
END
observed=$(PYTHONPATH=packages timeout 60 python3 fetch.py 2>worker.log) || { cat worker.log; exit 1; }
printf "Dramatiq 2.2.1\nexpected: ran: ['first', 'second'], left in Redis: 0\nobserved: %s\n" "$observed"
[ "$observed" = "ran: ['second'], left in Redis: 1" ] || { echo "The behaviour has changed."; exit 1; }
