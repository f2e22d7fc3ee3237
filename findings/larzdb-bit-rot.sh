#!/usr/bin/env bash
# larzdb 0.1.0 (PyPI): after one flipped bit, opening the database erases all later commits.
#
# Recovery takes any record with a wrong checksum for the torn end of the log, even if intact
# records follow it. It truncates the file there and reports nothing. So bit rot in an old record
# destroys commits that were synced and are still intact, and leaves nothing to repair.
#
# Output seen:
#   intact: 100 keys, 4680 bytes
#   one bit of the third value flipped: 2 keys, 90 bytes
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --target packages larzdb==0.1.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
cat > rot.py <<'END'
from pathlib import Path

from larzdb import Database

file = Path("app.larz")

def report(phase):
    database = Database(str(file))
    count = sum(database.get(f"key {number}") is not None for number in range(100))
    database.close()
    print(f"{phase}: {count} keys, {file.stat().st_size} bytes")

database = Database(str(file))
for number in range(100):
    database.put(f"key {number}", f"value {number}")
database.close()
report("intact")
file.write_bytes(file.read_bytes().replace(b"value 2", b"value 3", 1))
report("one bit of the third value flipped")
END
observed=$(PYTHONPATH=packages timeout 60 python3 rot.py 2>&1)
printf 'larzdb 0.1.0\nexpected: an error, or 99 keys\nobserved:\n%s\n' "$observed"
[[ "$observed" == "intact: 100 keys"*"flipped: 2 keys"* ]] ||
  { echo "The behaviour has changed."; exit 1; }
