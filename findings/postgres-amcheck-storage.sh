#!/usr/bin/env bash
# PostgreSQL 18.6: amcheck fails on a sound index after `SET STORAGE EXTERNAL`.
#
# A long value fits into a B-tree because it is compressed, and `SET STORAGE` leaves existing rows
# as they are. With `heapallindexed`, `bt_index_check` decompresses each value and forms its index
# row again, which the new setting no longer lets it compress. So it raises an error, which is its
# way to report corruption. The index finds the row, and `REINDEX` succeeds, but does not help.
#
# Output seen:
#   before: ok
#   rows by index: 1
#   after REINDEX: ERROR:  index row requires 9016 bytes, maximum size is 8191
set -euo pipefail
work=$(mktemp -d)
chmod 777 "$work"
cd "$work"
# PostgreSQL refuses to run as root.
user=()
[[ $UID != 0 ]] || user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
trap '"${user[@]}" env/bin/pg_ctl -sD data stop || true; rm -rf "$work"' EXIT
command -v micromamba >/dev/null || { echo "needs micromamba, which installs PostgreSQL"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge postgresql=18.6 \
  >install.log 2>&1 || { cat install.log; exit 2; }
"${user[@]}" env/bin/initdb -D data -U test --auth trust --no-sync --no-locale >/dev/null
"${user[@]}" env/bin/pg_ctl -sD data -l server.log -o "-h '' -k $work" start

sql() { env/bin/psql -XqAt -h "$work" -U test postgres -c "$1" 2>&1; }
check() { sql "SELECT 'ok' FROM bt_index_check('i', heapallindexed => true)" || true; }

sql "CREATE EXTENSION amcheck; CREATE TABLE t AS SELECT repeat('x', 9000) b; CREATE INDEX i ON t (b)"
before=$(check)
sql "ALTER TABLE t ALTER b SET STORAGE EXTERNAL"
rows=$(sql "SET enable_seqscan = off; SELECT count(*) FROM t WHERE b = repeat('x', 9000)")
sql "REINDEX INDEX i"
after=$(check)
printf 'PostgreSQL 18.6\nbefore: %s\nrows by index: %s\nafter REINDEX: %s\n' "$before" "$rows" "$after"
[[ "$before $rows $after" == "ok 1 ERROR:  index row requires 9016 bytes"* ]] ||
  { echo "The behaviour has changed."; exit 1; }
