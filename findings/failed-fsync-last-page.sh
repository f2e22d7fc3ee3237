#!/usr/bin/env bash
# ext4, xfs and btrfs on Linux 7.3: the next append saves a short record whose `fsync` has failed.
#
# Linux never repeats a failed write-back, so one expects a hole for the whole record. But the next
# append dirties the record's last page again. Only a record that crosses a page leaves a hole, so a
# test with short records seldom sees one. A is synced, the sync of B fails, and C is synced.
#
# Output seen, for each of the three:
#   3000 A, 100 B, 100 C; 3000 A, 1096 zeros, 3904 B, 100 C
set -euo pipefail
[[ $EUID = 0 ]] || { echo "needs root, to mount loop devices"; exit 2; }
for tool in mkfs.ext4 mkfs.xfs mkfs.btrfs python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
work=$(mktemp -d)
trap 'umount -ql "$work/disk" "$work/device" || true; rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --quiet --target . fusepy==3.0.1 2>install.log || { cat install.log; exit 2; }
mkdir disk device
truncate -s 320M image
# A disk that refuses the blocks with a row of Bs, while the file `fails` exists.
python3 - <<'PYTHON' || { echo "needs libfuse2"; exit 2; }
import errno, os, stat
import fuse

image, flag = os.open("image", os.O_RDWR), os.path.abspath("fails")

class Device(fuse.Operations):
    def getattr(self, path, handle=None):
        kind = stat.S_IFDIR if path == "/" else stat.S_IFREG
        return {"st_mode": kind | 0o700, "st_nlink": 1, "st_size": os.fstat(image).st_size}

    def read(self, path, size, offset, handle):
        return os.pread(image, size, offset)

    def write(self, path, data, offset, handle):
        if b"BBBBBBBB" in data and os.path.exists(flag):
            raise fuse.FuseOSError(errno.EIO)
        return os.pwrite(image, data, offset)

fuse.FUSE(Device(), "device", big_writes=True, direct_io=True, nothreads=True)
PYTHON

echo "Linux $(uname -r)"
echo "expected: 3000 A, 100 zeros, 100 C; 3000 A, 5000 zeros, 100 C"
for format in "ext4 -F -b 4096" "xfs -f" "btrfs -f"; do
  # shellcheck disable=SC2086 # It includes options.
  mkfs.$format -q image >/dev/null
  mount -o loop device/image disk
  python3 - <<'PYTHON'
import os

for size in (100, 5000):
    log = os.open(f"disk/{size}", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    os.write(log, b"A" * 3000)
    os.fsync(log)
    open("fails", "w").close()
    os.write(log, b"B" * size)
    try:
        os.fsync(log)
        raise SystemExit("The sync did not fail.")
    except OSError:
        os.unlink("fails")
    os.write(log, b"C" * 100)
    os.fsync(log)
PYTHON
  umount disk
  mount -o loop device/image disk
  observed=$(python3 - <<'PYTHON'
from itertools import groupby

def runs(size):
    groups = groupby(open(f"disk/{size}", "rb").read())
    return ", ".join(f"{len(list(run))} {chr(byte) if byte else 'zeros'}" for byte, run in groups)

print(runs(100), runs(5000), sep="; ")
PYTHON
  )
  umount disk
  echo "${format%% *}: $observed"
  [[ $observed = "3000 A, 100 B, 100 C; 3000 A, 1096 zeros, 3904 B, 100 C" ]] ||
    { echo "The behaviour has changed."; exit 1; }
done
