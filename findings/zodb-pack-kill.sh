#!/usr/bin/env bash
# ZODB 6.4: after a kill at the end of a pack, the database opens without an error, and is empty.
#
# `pack` renames Data.fs to Data.fs.old, and then Data.fs.pack to Data.fs. Between the two there is
# no Data.fs, and the next start creates a new one. An operator can still restore Data.fs.old, until
# the next pack that has something to remove replaces it. strace delivers the SIGKILL.
#
# Output seen:
#   20 commits were acknowledged, and 0 are left
#   after the next pack, 0 files contain the old data
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for tool in python3 strace; do command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }; done
python3 -m pip install --target packages ZODB==6.4 >install.log 2>&1 || { cat install.log; exit 2; }
export PYTHONPATH=$work/packages
mkdir data

cat >store.py <<'END'
import os, sys, transaction, ZODB
db = ZODB.DB(os.path.abspath("data/Data.fs"))
root = db.open().root()
if sys.argv[1] == "count":
    print(len(root))
else:
    for number in range(20):
        root[number] = sys.argv[1]
        transaction.commit()
        print(number, flush=True)
    db.pack()
db.close()
END

(strace -o trace -P "$work/data/Data.fs.pack" -e inject=/^rename:signal=KILL \
  python3 store.py precious >acknowledged || true) 2>errors
[[ -s acknowledged ]] || { cat errors; exit 2; }
acknowledged=$(wc -l <acknowledged)
left=$(python3 store.py count 2>errors) || left=error
python3 store.py later >/dev/null 2>errors || true
copies=$({ grep -l precious data/* || true; } | wc -l)

echo "ZODB 6.4"
echo "expected: all commits, or a refusal to open"
echo "observed: $acknowledged commits were acknowledged, and $left are left"
echo "          after the next pack, $copies files contain the old data"
[[ $acknowledged = 20 && $left = 0 && $copies = 0 ]] || { echo "The behaviour has changed."; exit 1; }
