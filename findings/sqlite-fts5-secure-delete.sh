#!/usr/bin/env bash
# SQLite 3.54.1: with `detail=none` and `secure-delete`, a search still finds a deleted row.
#
# The row was updated before `secure-delete` was turned on. Deleting it then damages the full-text
# index, which still has the word that this option should erase. `detail=full` is not affected.
#
# Output seen:
#   detail=full: matches [], integrity_check passes
#   detail=none: matches [(1,)], integrity_check fails
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs SQLite"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge libsqlite=3.54.1 \
  >install.log 2>&1 || { cat install.log; exit 2; }

LD_LIBRARY_PATH="$work/env/lib" python3 - <<'PYTHON'
import sqlite3
import sys

print("SQLite", sqlite3.sqlite_version)
if sqlite3.sqlite_version != "3.54.1":
    print("needs a Python that links SQLite dynamically")
    sys.exit(2)

seen = []
for detail in "full", "none":
    database = sqlite3.connect(":memory:", isolation_level=None)
    database.executescript(f"""
        CREATE VIRTUAL TABLE t USING fts5(word, detail={detail});
        INSERT INTO t VALUES ('a'), ('b');
        UPDATE t SET word = word;
        INSERT INTO t (t, rank) VALUES ('secure-delete', 1);
        DELETE FROM t WHERE rowid = 1;
    """)
    matches = database.execute("SELECT rowid FROM t('a')").fetchall()
    is_sound = database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    print(f"detail={detail}: matches {matches}, integrity_check {'passes' if is_sound else 'fails'}")
    seen.append((matches, is_sound))
if seen != [([], True), ([(1,)], False)]:
    sys.exit("The behaviour has changed.")
PYTHON
