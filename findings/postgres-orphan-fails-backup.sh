#!/usr/bin/env bash
# PostgreSQL 18.6: after a power loss, a file that belongs to no relation can fail every base backup.
#
# A new index is written to its file before its WAL records are. If the server stops in between,
# recovery knows nothing of the file, so it neither repairs nor removes it. A page is two blocks of
# most file systems, and a power loss may keep only the first. `pg_basebackup` verifies every file
# in the directory, so it fails until somebody deletes that one. All data is sound.
#
# The server is really killed. Only the loss of the unsynced block is done by hand.
#
# Output seen:
#   relations with that file: 0
#   pg_amcheck: ok
#   backup after the crash: pg_basebackup: error: checksum error occurred
#   backup without the file: ok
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
export PGHOST=$work PGUSER=test PGDATABASE=postgres

start() { "${user[@]}" env/bin/pg_ctl -sD data -l server.log -o "-h '' -k $work" start; }
sql() { env/bin/psql -XqAt -c "$1"; }
back_up() { { env/bin/pg_basebackup -D "$1" -c fast --no-sync 2>&1 && echo ok; } | grep 'error:\|^ok' || true; }

"${user[@]}" env/bin/initdb -D data -U test --auth trust --no-sync --no-locale >/dev/null
# The window is usually as long as this delay, 200 ms. A longer one makes the script reliable.
echo "wal_writer_delay = 10s" >>data/postgresql.conf
start
sql "CREATE EXTENSION amcheck; CREATE TABLE earlier (a int)"
coproc session { env/bin/psql -XqAt 2>/dev/null; }
echo "BEGIN; CREATE TABLE t (a int PRIMARY KEY); SELECT pg_relation_filepath('t_pkey');" >&"${session[1]}"
read -r file <&"${session[0]}"
"${user[@]}" env/bin/pg_ctl -sD data -m immediate stop
dd if=/dev/zero of="data/$file" bs=4096 seek=1 count=1 conv=notrunc status=none

start
owners=$(sql "SELECT count(*) FROM pg_class WHERE pg_relation_filepath(oid) = '$file'")
sound=$(env/bin/pg_amcheck && echo ok)
with=$(back_up first)
rm "data/$file"
without=$(back_up second)
printf 'PostgreSQL 18.6\nrelations with that file: %s\npg_amcheck: %s\n' "$owners" "$sound"
printf 'backup after the crash: %s\nbackup without the file: %s\n' "$with" "$without"
[[ "$owners $sound $with $without" == "0 ok pg_basebackup: error: checksum error occurred ok" ]] ||
  { echo "The behaviour has changed."; exit 1; }
