#!/usr/bin/env bash
# Info-ZIP Zip 3.0: an update deletes the archive before it renames the new version into place.
#
# Zip builds the new archive in a temporary file, so one would expect an atomic replacement. But it
# calls `unlink` first. Until the `rename`, the archive does not exist, and a job that is stopped
# there and run again starts an empty archive. The script widens the window with strace, and looks
# at the directory in the meantime.
#
# Output seen:
#   observed: the calls on backup.zip are: unlink rename
#   during the update, backup.zip is missing
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba strace; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
micromamba create --yes --quiet --prefix "$work/tools" --channel conda-forge zip=3.0 >/dev/null || exit 2
zip=$work/tools/bin/zip

echo first >monday
echo second >tuesday
"$zip" --quiet backup.zip monday
strace -o trace -e 'trace=/^(unlink|rename)' -e 'inject=/^rename:delay_enter=2s' \
  "$zip" --quiet --update backup.zip tuesday &
state="always there"
while kill -0 $! 2>/dev/null; do
  [[ -e backup.zip ]] || state=missing
  sleep 0.1
done
wait $!

calls=$(grep backup.zip trace | grep -oE '^(unlink|rename)' | xargs)
"$zip" --version | grep -o 'This is Zip [0-9.]*'
echo "expected: one rename replaces the archive, so it is always there"
echo "observed: the calls on backup.zip are: $calls"
echo "during the update, backup.zip is $state"
[[ $calls = "unlink rename" && $state = missing ]] || { echo "The behaviour has changed."; exit 1; }
