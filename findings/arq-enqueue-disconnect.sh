#!/usr/bin/env bash
# arq 0.28.0 with redis 5.3.1 (PyPI): `enqueue_job` reports a lost connection as a duplicate job.
#
# It returns `None` if a job with that ID exists already, so callers take `None` as "someone has
# queued it". It watches the key of the job to find that out. But redis-py turns a connection error
# during a watch into `WatchError`, and arq takes each `WatchError` for a duplicate. So the caller
# gets no exception, and the job does not exist. Here, a proxy closes the connection before `MULTI`.
#
# Output seen:
#   result: None, jobs in the queue: 0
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
python3 -m pip --quiet --disable-pip-version-check install --target packages arq==0.28.0 \
  redis==5.3.1 >install.log 2>&1 || { cat install.log; exit 2; }
cat > enqueue.py <<'END'
import asyncio
from arq.connections import RedisSettings, create_pool

async def copy(reader, writer):
    while (data := await reader.read(65536)) and b"MULTI" not in data:
        writer.write(data)
    writer.close()

async def proxy(reader, writer):
    replies, requests = await asyncio.open_unix_connection("socket")
    await asyncio.gather(copy(reader, requests), copy(replies, writer))

async def main():
    await asyncio.start_unix_server(proxy, "proxy")
    queue = await create_pool(RedisSettings(unix_socket_path="proxy"))
    try:
        result = await queue.enqueue_job("charge", _job_id="order-1")
    except Exception as error:
        result = type(error).__name__
    print(f"result: {result}, jobs in the queue: {await queue.zcard('arq:queue')}")
    await queue.aclose()
    await asyncio.sleep(0.1)

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 enqueue.py)
printf 'arq 0.28.0\nexpected: result: ConnectionError\nobserved: %s\n' "$observed"
[ "$observed" = "result: None, jobs in the queue: 0" ] ||
  { echo "The behaviour has changed."; exit 1; }
