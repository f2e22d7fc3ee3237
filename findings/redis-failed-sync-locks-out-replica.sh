#!/usr/bin/env bash
# Redis 8.8.0 (conda-forge): one failed snapshot for a replica keeps that replica out.
#
# With `repl-diskless-sync no`, a full sync saves a snapshot. If the disk is full for that moment, the
# primary answers MISCONF until a later snapshot succeeds. It also gives that answer to the PING with
# which the replica begins, so the replica never gets to ask for another snapshot. The primary refuses
# writes too, and by default waits up to an hour for its next save point.
#
# Output seen:
#   15 s after the disk has room: link down, write MISCONF; after BGSAVE: link up
set -euo pipefail
[[ $EUID = 0 ]] || { echo "needs root, to mount a tmpfs"; exit 2; }
command -v micromamba >/dev/null || { echo "needs micromamba"; exit 2; }
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill -9 2>/dev/null || true; umount -ql "$work/primary" || true; rm -rf "$work"' EXIT
cd "$work"
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
mkdir primary replica
mount -t tmpfs -o size=1m tmpfs primary

primary() { env/bin/redis-cli -p 17391 "$@"; }
link() { env/bin/redis-cli -p 17392 INFO replication | grep -oP 'master_link_status:\K\w+'; }
start() { timeout 60 env/bin/redis-server --bind 127.0.0.1 --dir "$1" --port "${@:2}" >"$1.log" & }

start primary 17391 --repl-diskless-sync no
sleep 1
primary SET key value >/dev/null
head -c 2M /dev/zero >primary/ballast 2>/dev/null || true
start replica 17392 --replicaof 127.0.0.1 17391
sleep 2
grep -q 'No space left' primary.log || { echo "the snapshot has not failed"; exit 2; }
rm primary/ballast
sleep 15
observed="15 s after the disk has room: link $(link), write $(primary SET key other | head -1 | cut -d' ' -f1)"
primary BGSAVE >/dev/null
sleep 4
observed+="; after BGSAVE: link $(link)"
primary SHUTDOWN NOSAVE NOW
env/bin/redis-cli -p 17392 SHUTDOWN NOSAVE
printf 'Redis 8.8.0\nexpected: 15 s after the disk has room: link up, write OK\nobserved: %s\n' "$observed"
[[ $observed = "15 s after the disk has room: link down, write MISCONF; after BGSAVE: link up" ]] ||
  { echo "The behaviour has changed."; exit 1; }
