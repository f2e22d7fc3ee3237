#!/usr/bin/env bash
# Redis 8.8.0: a rewrite of the log opens a window in which a torn write cannot be repaired.
#
# With `appendfsync everysec`, a power loss can cut the end of the log, and `aof-load-truncated`
# promises to load it anyway. That holds only for the last file of the manifest. A rewrite adds a
# new last file to the manifest, and syncs the old one in the background, without waiting for it.
# Here strace delays that sync as a busy disk would, and the script cuts one unsynced byte by hand.
#
# Output seen:
#   the manifest lists 2 incremental files, after 0 syncs of the first
#   redis-check-aof: Failed to truncate AOF ... because it is not the last file
#   redis-server: Fatal error: the truncated file is not the last file
set -euo pipefail
work=$(mktemp -d)
server=
trap '[[ -z $server ]] || kill -9 -- -$server; rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba strace; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
PATH=$work/env/bin:$PATH
log=$work/appendonlydir/appendonly.aof
redis=(redis-server --port 0 --unixsocket socket --appendonly yes --appendfsync everysec)
cli() { redis-cli -s socket "$@" >/dev/null 2>&1; }

# The delay of each key stands for a large database, whose rewrite takes a while.
setsid strace -f -o trace -P "$log.1.incr.aof" -e trace=fdatasync,fsync \
  -e inject=fdatasync,fsync:delay_enter=60s "${redis[@]}" --rdb-key-save-delay 60000000 >log &
server=$!
disown
for _ in $(seq 100); do cli ping && break || sleep 0.1; done
cli set key value
cli bgrewriteaof
files=$(grep -c 'type i' "$log.manifest")
finished=$(grep -c '= 0' trace || true)
kill -9 -- -$server
server=
sleep 1

truncate -s -1 "$log.1.incr.aof"
check=$(redis-check-aof --fix "$log.manifest" <<<y | grep -o 'Failed to truncate.*' || true)
start=$(timeout 10 "${redis[@]}" | grep -o 'Fatal error.*' || true)
echo "Redis 8.8.0"
echo "expected: it starts without the last write"
echo "observed: the manifest lists $files incremental files, after $finished syncs of the first"
printf 'redis-check-aof: %s\nredis-server: %s\n' "$check" "$start"
[[ $files = 2 && $finished = 0 && $check && $start ]] ||
  { echo "The behaviour has changed."; exit 1; }
