#!/usr/bin/env bash
# Valkey 9.1.0 (conda-forge): `valkey-cli --rdb` makes no backup once a field of a hash has a deadline.
#
# The client fetches the snapshot as a replica would, but does not tell its version. So the server
# writes an older format, which has no deadlines of fields, and gives up at the first such key. `SAVE`
# works. A nightly backup thus begins to fail when an application first uses `HEXPIRE`.
#
# Output seen:
#   before: 0, after HEXPIRE: 1, SAVE: OK
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Valkey"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge valkey-server=9.1.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
env/bin/valkey-server --port 0 --unixsocket "$work/socket" --save "" --repl-diskless-sync-delay 0 >server.log &
server=$!
for _ in {1..100}; do [ -S socket ] || sleep 0.1; done
cli() { env/bin/valkey-cli -s socket "$@"; }
backup() { cli --rdb "$1" >>client.log 2>&1 && echo 0 || echo $?; }
cli HSET session user 1 >/dev/null
before=$(backup before.rdb)
cli HEXPIRE session 1000 FIELDS 1 user >/dev/null
observed="before: $before, after HEXPIRE: $(backup after.rdb), SAVE: $(cli SAVE)"
printf 'Valkey 9.1.0\nexpected: before: 0, after HEXPIRE: 0, SAVE: OK\nobserved: %s\n' "$observed"
[ "$observed" = "before: 0, after HEXPIRE: 1, SAVE: OK" ] && grep -q "in RDB version 11" server.log ||
  { echo "The behaviour has changed."; exit 1; }
