#!/usr/bin/env bash
# RQ 3.1.0 with redis 8.2.1 (PyPI): an orderly stop of a worker can fail a job that has never run.
#
# On SIGTERM, a busy worker finishes its job, and an idle one exits at once. But a worker is still
# idle while it reads the job that it has just taken from the queue. It exits with 0 and does not put
# the job back. A minute later, another worker marks the job as failed, and without `retry` it never
# runs. Here, a proxy sends the signal when the worker asks for the job's data.
#
# Output seen:
#   exit code: 0, status: failed, ran: False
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
python3 -m pip --quiet --disable-pip-version-check install --target packages rq==3.1.0 \
  redis==8.2.1 >install.log 2>&1 || { cat install.log; exit 2; }
cat > deploy.py <<'END'
import asyncio, os, sys
from redis import Redis
from rq import Queue

def worker(socket):
    command = ["-m", "rq.cli", "worker", "--url", f"unix://{os.getcwd()}/{socket}"]
    return asyncio.create_subprocess_exec(sys.executable, *command, stdout=sys.stderr)

async def main():
    stopped = asyncio.Event()

    async def copy(reader, writer):
        while data := await reader.read(65536):
            if b"HGETALL" in data and b"rq:job:" in data:
                old.terminate()
                await asyncio.sleep(0.5)
                stopped.set()
            writer.write(data)
        writer.close()

    async def proxy(reader, writer):
        replies, requests = await asyncio.open_unix_connection("socket")
        await asyncio.gather(copy(reader, requests), copy(replies, writer), return_exceptions=True)

    await asyncio.start_unix_server(proxy, "proxy")
    job = Queue(connection=Redis(unix_socket_path="socket")).enqueue("os.mkdir", "ran")
    old = await worker("proxy")
    await stopped.wait()
    # The first new worker notices the job, and the second one gives it up.
    new = []
    for pause in (68, 8):
        new.append(await worker("socket"))
        await asyncio.sleep(pause)
    for it in new:
        it.kill()
    code = await old.wait()
    print(f"exit code: {code}, status: {job.get_status().value}, ran: {os.path.exists('ran')}")

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 110 python3 deploy.py 2>workers.log) ||
  { cat workers.log; exit 1; }
printf 'RQ 3.1.0\nexpected: exit code: 0, status: finished, ran: True\nobserved: %s\n' "$observed"
[ "$observed" = "exit code: 0, status: failed, ran: False" ] ||
  { echo "The behaviour has changed."; exit 1; }
