#!/usr/bin/env bash
# Redis 8.8.0 (conda-forge): after a kill, `appendfsync always` serves data that was never synced.
#
# A start replays the log but does not sync it. Until the next write, a power loss can take back what
# clients have read. The writer had no reply. Here the unsynced command is appended by hand, as a kill
# between `write` and `fdatasync` leaves it, and strace counts the syncs.
#
# Output seen:
#   read: 1, syncs: 0, after a write: 1
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || { kill "$server"; wait; } 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Redis"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
cli() { env/bin/redis-cli -s socket "$@"; }
start() {
  "$@" env/bin/redis-server --port 0 --unixsocket "$work/socket" --save "" --appendonly yes \
    --appendfsync always >>server.log &
  server=$!
  for _ in {1..100}; do [ "$(cli PING 2>&1)" != PONG ] || return 0; sleep 0.1; done
  exit 2
}
command -v strace >/dev/null || { echo "needs strace"; exit 2; }
start; { kill -KILL "$server"; wait; } 2>/dev/null
printf '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n1\r\n' >>appendonlydir/appendonly.aof.1.incr.aof
start strace -D -f -y -o calls -e trace=fsync,fdatasync,sync,syncfs
syncs() { sleep 2; grep -c 'sync.*(' calls || true; }
observed="read: $(cli GET k), syncs: $(syncs)"
cli SET other 1 >/dev/null
observed+=", after a write: $(syncs)"
printf 'Redis 8.8.0\nexpected: read: 1, syncs: 1, after a write: 2\nobserved: %s\n' "$observed"
[ "$observed" = "read: 1, syncs: 0, after a write: 1" ] ||
  { echo "The behaviour has changed."; exit 1; }
