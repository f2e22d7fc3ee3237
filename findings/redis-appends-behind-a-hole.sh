#!/usr/bin/env bash
# Redis 8.8.0 (conda-forge) on ext4: after a failed sync, it acknowledges writes behind a hole in its log.
#
# With `appendfsync always`, Redis exits when a sync fails. Its next start reads the unsynced command
# from the page cache, and then asks Linux to drop the log from that cache. So even a short command
# becomes a hole, without any power loss. Redis goes on, and the start after that reports an error.
#
# Output seen:
#   later write: OK, next start: Bad file format
set -euo pipefail
[[ $EUID = 0 ]] || { echo "needs root, to mount loop devices"; exit 2; }
for tool in mkfs.ext4 micromamba python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill 2>/dev/null || true
  umount -ql "$work/disk" "$work/device" || true; rm -rf "$work"' EXIT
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
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
mkfs.ext4 -q -b 4096 image
mount -o loop device/image disk

cli() { env/bin/redis-cli -s socket "$@"; }
start() {
  timeout 30 env/bin/redis-server --port 0 --unixsocket "$work/socket" --dir disk --save "" \
    --appendonly yes --appendfsync always >server.log &
  sleep 3
}
start
cli SET first A >/dev/null
touch fails
cli SET second BBBBBBBB &>/dev/null || true
wait
rm fails
start
observed="later write: $(cli SET third C)"
cli SHUTDOWN
wait
start
observed+=", next start: $(grep -Eo 'Bad file format|Ready' server.log)"
printf 'Redis 8.8.0\nexpected: later write: OK, next start: Ready\nobserved: %s\n' "$observed"
[[ $observed = "later write: OK, next start: Bad file format" ]] ||
  { echo "The behaviour has changed."; exit 1; }
