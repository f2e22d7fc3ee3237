#!/bin/sh
# Usage: prefer.sh NAME=VALUE
# Adds a setting to postgresql.conf, unless this build of PostgreSQL lacks it.

if postgres -C port -c "$1" >/dev/null 2>&1; then
    echo "$1" >>"$PGDATA/postgresql.conf"
fi
