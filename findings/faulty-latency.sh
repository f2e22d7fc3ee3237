#!/usr/bin/env bash
# faulty 0.2.1 (PyPI): a latency of 100 ms also limits a connection to 640 KiB/s.
#
# The proxy reads at most 64 KiB by default, sleeps for the latency, forwards the bytes, and only
# then reads again. So the delays add up, whereas they overlap on a long link. No throttle, which is
# a separate rule, is set here.
#
# Output seen:
#   latency 0 ms, 8192 KiB: under 1 s
#   latency 100 ms, 1 KiB: under 1 s
#   latency 100 ms, 8192 KiB: over 10 s
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  --no-deps faulty==0.2.1 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > scenario.py <<'END'
import asyncio
import socket
import time

from faulty.core.proxy import FaultyProxy
from faulty.middlewares import LatencyMiddleware

async def serve(reader, writer):
    writer.write(bytes(int(await reader.readline())))
    writer.close()

async def main():
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    async with FaultyProxy(*address, *server.sockets[0].getsockname()) as proxy:
        for latency, kib in (0, 8192), (100, 1), (100, 8192):
            proxy.clear_all_rules()
            proxy.add_ingress_rule(LatencyMiddleware(latency))
            reader, writer = await asyncio.open_connection(*address)
            start = time.monotonic()
            writer.write(b"%d\n" % (kib * 1024))
            assert len(await reader.read()) == kib * 1024
            took = time.monotonic() - start
            text = "under 1" if took < 1 else "over 10" if took > 10 else f"{took:.1f}"
            print(f"latency {latency} ms, {kib} KiB: {text} s")
            writer.close()

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 scenario.py)
printf 'faulty 0.2.1\nexpected: under 1 s each time\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"under 1 s"*"under 1 s"*"over 10 s" ]] ||
  { echo "The behaviour has changed."; exit 1; }
