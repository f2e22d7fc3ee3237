#!/bin/sh
# Usage: backup.sh configure|take full|incremental
#
# Writes the directory `backup`. Before PostgreSQL 17, every backup is a full one.
set -e

kind=$2
test -e "$(dirname "$(command -v postgres)")/pg_combinebackup" || kind=full

copy() {
    target=$1
    shift
    pg_basebackup --pgdata "$target" -T "/data/space=/data/$target-space" --checkpoint fast "$@"
}

case "$1 $kind" in
"configure incremental")
    echo "summarize_wal = on" >>"$PGDATA/postgresql.conf"
    ;;
"take full")
    copy backup
    ;;
"take incremental")
    copy base --no-sync
    # Let some commands change the data.
    sleep 0.3
    copy changes --no-sync --incremental base/backup_manifest
    pg_combinebackup --output backup -T /data/changes-space=/data/backup-space base changes
    ;;
esac
