#!/usr/bin/env bash
# Redis 8.8.0 (conda-forge): a clean restart adds a message that `XADD IDMP` had dropped as a duplicate.
#
# A rewrite without a preamble forgets the idempotency IDs of trimmed entries. A retry that adds
# nothing is still logged, so its replay makes a new entry. With the default preamble, all is well.
#
# Output seen:
#   preamble yes: 0 then 0; preamble no: 0 then 1;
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
  env/bin/redis-server --port 0 --unixsocket "$work/socket" --save "" --appendonly yes \
    --appendfsync always >>server.log &
  server=$!
  for _ in {1..100}; do [ "$(cli PING 2>&1)" != PONG ] || return 0; sleep 0.1; done
  exit 2
}
start
observed=
for preamble in yes no; do
  cli >/dev/null <<END
CONFIG SET aof-use-rdb-preamble $preamble
DEL orders
XADD orders IDMP shop 1 * item 1
XTRIM orders MAXLEN 0
BGREWRITEAOF
END
  while [[ $(cli INFO persistence) = *aof_rewrite_in_progress:1* ]]; do sleep 0.1; done
  cli XADD orders IDMP shop 1 '*' item 1 >/dev/null
  before=$(cli XLEN orders)
  cli SHUTDOWN; wait; start
  observed+="${observed:+ }preamble $preamble: $before then $(cli XLEN orders);"
done
printf 'Redis 8.8.0\nexpected: preamble yes: 0 then 0; preamble no: 0 then 0;\nobserved: %s\n' "$observed"
[ "$observed" = "preamble yes: 0 then 0; preamble no: 0 then 1;" ] ||
  { echo "The behaviour has changed."; exit 1; }
