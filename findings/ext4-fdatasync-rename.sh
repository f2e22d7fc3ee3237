#!/usr/bin/env bash
# ext4 on Linux 7.3: data that `fdatasync` has confirmed is not found under the name of its file.
#
# A program syncs a new database file, renames it over the old one, and goes on to commit by
# overwriting pages in place. On xfs, the first `fdatasync` saves the new name as well. On ext4, an
# overwrite needs no commit of the journal, so the old file is back after a power loss, and the
# commits are in the temporary one. A copy of the mounted loop device stands for the power loss.
#
# Output seen:
#   xfs:  db=commit
#   ext4: db=oldest db.tmp=commit
set -euo pipefail
[[ $EUID = 0 ]] || { echo "needs root, to mount loop devices"; exit 2; }
for tool in mkfs.ext4 mkfs.xfs python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
work=$(mktemp -d)
trap 'umount -q "$work/disk" || true; rm -rf "$work"' EXIT
cd "$work"
mkdir disk

after_power_loss() {
  rm -f image
  truncate -s 320M image
  "mkfs.$1" -q image
  mount -o loop image disk
  printf oldest >disk/db
  sync -f disk
  python3 - <<'PYTHON'
import os

file = os.open("disk/db.tmp", os.O_CREAT | os.O_RDWR)
os.write(file, b"copied")
os.fsync(file)
os.rename("disk/db.tmp", "disk/db")
os.pwrite(file, b"commit", 0)
os.fdatasync(file)
PYTHON
  cp --sparse=always image copy
  umount disk
  mount -o loop copy disk
  (cd disk && for file in db*; do echo "$file=$(cat "$file")"; done | xargs)
  umount disk
}

xfs=$(after_power_loss xfs)
ext4=$(after_power_loss ext4)
printf 'Linux %s\nexpected: db=commit\nxfs:  %s\next4: %s\n' "$(uname -r)" "$xfs" "$ext4"
[[ $xfs = db=commit && $ext4 = "db=oldest db.tmp=commit" ]] ||
  { echo "The behaviour has changed."; exit 1; }
