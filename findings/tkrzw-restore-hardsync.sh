#!/usr/bin/env bash
# Tkrzw 1.0.25: `RESTORE_WITH_HARDSYNC` syncs nothing.
#
# After a crash, a hash database is rebuilt in a temporary file, which then replaces it. The manual
# offers this option against a second crash during that recovery. But the calls are the same with
# and without it: the new file replaces the old one before it is synced. So a second power failure
# can take data that had been synced long before.
#
# Output seen:
#   observed: with the option, the recovery begins with: rename
#             without it: rename
set -euo pipefail
command -v strace >/dev/null || { echo "needs strace"; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download --quiet libtkrzw1=1.0.25-1 python3-tkrzw=0.1.29-1 >download.log 2>&1 ||
  { cat download.log; echo "needs apt-get of Debian 12, with fresh lists"; exit 2; }
for package in *.deb; do dpkg -x "$package" .; done
LD_LIBRARY_PATH=$(dirname "$work"/usr/lib/*/libtkrzw.so.1)
export LD_LIBRARY_PATH PYTHONPATH=$work/usr/lib/python3/dist-packages
cat > write.py <<'END'
import os, sys, tkrzw

database = tkrzw.DBM()
database.Open(sys.argv[1], True, dbm="HashDBM", update_mode="UPDATE_APPENDING",
              restore_mode="RESTORE_SYNC:RESTORE_NO_SHORTCUTS" + sys.argv[2]).OrDie()
database.Set("key", "value").OrDie()
database.Synchronize(True).OrDie()
# It leaves the database open, so the next start recovers it.
os._exit(0)
END

# calls DATABASE OPTION: the syncs of a recovery, up to its rename.
calls() {
  /usr/bin/python3 write.py "$@"
  strace -o trace -e 'trace=/^(rename|[fm]sync|fdatasync|sync)' /usr/bin/python3 write.py "$@"
  sed '/^rename.*tmp.restore/q' trace | grep -oE '^(rename|[a-z]*sync)' | uniq | xargs
}
with=$(calls first :RESTORE_WITH_HARDSYNC)
without=$(calls second "")

echo "Tkrzw 1.0.25"
echo "expected: with the option, a sync of the new file precedes the rename"
echo "observed: with the option, the recovery begins with: $with"
echo "          without it: $without"
[[ $with = rename && $without = rename ]] || { echo "The behaviour has changed."; exit 1; }
