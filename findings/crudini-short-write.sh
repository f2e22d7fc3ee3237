#!/usr/bin/env bash
# crudini 0.9.6: after a short write, it replaces the file with a truncated copy, and exits with 0.
#
# It writes a temporary file and renames it, which looks safe. But it calls `os.write` once, and
# ignores the count. A disk that fills up during that call returns a short count instead of an error.
# A limit on the file size does the same, and needs no privileges.
#
# Output seen:
#   exit code 0, and 2048 of 6399 bytes are left
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v python3 >/dev/null || { echo "needs python3"; exit 2; }
python3 -m pip install --target packages crudini==0.9.6 iniparse==0.5.3 >install.log 2>&1 ||
  { cat install.log; exit 2; }

{ echo '[main]'; seq --format 'k%g = value' 500; } >settings.ini
before=$(wc -c <settings.ini)
code=0
(
  ulimit -f 2
  PYTHONPATH=packages python3 -B packages/bin/crudini --set settings.ini main k1 other
) || code=$?
after=$(wc -c <settings.ini)

echo "crudini 0.9.6"
echo "expected: an error, and the old file"
echo "observed: exit code $code, and $after of $before bytes are left"
[[ $code = 0 && $after = 2048 ]] || { echo "The behaviour has changed."; exit 1; }
