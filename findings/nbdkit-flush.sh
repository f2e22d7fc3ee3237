#!/usr/bin/env bash
# nbdkit 1.32.5: with an error rate of 100%, every flush still succeeds.
#
# The error filter turns a network block device into a failing disk. Its manual says that all
# requests return errors at a rate of 100%. But the filter passes flushes through, and has no
# parameter for them. So it cannot simulate a disk that accepts a write into its cache and then
# fails to make it durable, which is the fault that a write-ahead log has to notice.
#
# Output seen:
#   read: EIO, write: EIO, trim: EIO, flush: ok
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
apt-get download --quiet nbdkit=1.32.5-1 >download.log 2>&1 ||
  { cat download.log; echo "needs apt-get of Debian 12, with fresh lists"; exit 2; }
dpkg -x nbdkit_*.deb .
truncate --size 1M disk
usr/bin/nbdkit --foreground --unix socket \
  --filter="$(echo usr/lib/*/nbdkit/filters/nbdkit-error-filter.so)" \
  usr/lib/*/nbdkit/plugins/nbdkit-file-plugin.so disk error-rate=100% 2>server.log &
server=$!
for _ in {1..100}; do [ -S socket ] || sleep 0.1; done
[ -S socket ] || { cat server.log; exit 2; }
cat > client.py <<'END'
import errno, socket, struct

disk = socket.socket(socket.AF_UNIX)
disk.connect("socket")
disk.recv(18, socket.MSG_WAITALL)  # The handshake selects the default export.
disk.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
disk.recv(10, socket.MSG_WAITALL)

def request(command, length, data=b""):
    disk.sendall(struct.pack(">IHHQQI", 0x25609513, 0, command, 0, 0, length) + data)
    _, error, _ = struct.unpack(">IIQ", disk.recv(16, socket.MSG_WAITALL))
    return errno.errorcode.get(error, "ok")

print(f"read: {request(0, 512)}, write: {request(1, 512, bytes(512))},",
      f"trim: {request(4, 512)}, flush: {'/'.join({request(3, 0) for _ in range(100)})}")
END
observed=$(timeout 60 python3 client.py)
printf 'nbdkit 1.32.5\nexpected: EIO for all four\nobserved: %s\n' "$observed"
[ "$observed" = "read: EIO, write: EIO, trim: EIO, flush: ok" ] ||
  { echo "The behaviour has changed."; exit 1; }
