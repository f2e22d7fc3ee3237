#!/usr/bin/env bash
# ZooKeeper 3.9.3: a new log that holds no transaction yet can keep the server from starting.
#
# ZooKeeper writes the header of a new log, and pads the file, before its first sync. A power loss
# in that moment can leave the size without the bytes. Such a file holds nothing that was
# acknowledged, but ZooKeeper rejects it. The script shows the order of the calls, and then adds a
# log of zeros by hand. ZooKeeper 3.9.6 behaves the same.
#
# Output seen:
#   the first calls on a new log are: write pwrite64 write fdatasync
#   with a next log of zeros, it exits: has invalid magic number 0 != 1514884167
set -euo pipefail
work=$(mktemp -d)
# shellcheck disable=SC2046 # Each process ID is an argument.
stop() { kill -9 $(cat "$work"/*.pid 2>/dev/null) 2>/dev/null || true; rm -f "$work"/*.pid; wait; }
trap 'stop; rm -rf "$work"' EXIT
cd "$work"
for tool in curl dpkg java python3 strace; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
for file in z/zookeeper/libzookeeper-java_3.9.3-1+deb13u1 s/snappy-java/libsnappy-java_1.1.8.3-1 \
  d/dropwizard-metrics/libdropwizard-metrics-java_3.2.6-1 \
  libs/libslf4j-java/libslf4j-java_1.7.32-1 c/commons-io/libcommons-io-java_2.11.0-2; do
  curl -sSf -o it.deb "http://deb.debian.org/debian/pool/main/${file}_all.deb" || exit 2
  dpkg --extract it.deb .
done
CLASSPATH=$(printf 'usr/share/java/%s.jar:' zookeeper-jute zookeeper slf4j-api slf4j-simple \
  metrics-core snappy-java commons-io)
export CLASSPATH

port=$((20000 + RANDOM % 10000))
server=(java -XX:TieredStopAtLevel=1 org.apache.zookeeper.server.ZooKeeperServerMain zoo.cfg)
printf '%s\n' dataDir="$work/data" clientPort=$port clientPortAddress=127.0.0.1 preAllocSize=64 \
  admin.enableServer=false >zoo.cfg
strace -f --seccomp-bpf -y -o trace -e trace=write,pwrite64,fsync,fdatasync \
  sh -c 'echo $$ >server.pid; exec "$@"' sh "${server[@]}" >log 2>&1 &
for _ in $(seq 120); do
  grep -qs checkIntervalMs log && break
  sleep 0.5
done
# A new session is the first transaction.
python3 - $port <<'EOF'
import socket, struct, sys

connection = socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=30)
connection.sendall(struct.pack(">iiqiqi16x?", 45, 0, 0, 30000, 0, 16, False))
assert connection.recv(100)
EOF
stop 2>/dev/null

calls=$(grep -m4 'log\.1>' trace | sed -E 's/^[0-9]+ +([a-z0-9]+).*/\1/' | xargs)
head -c "$(stat -c %s data/version-2/log.1)" /dev/zero >data/version-2/log.2
timeout 30 "${server[@]}" >again.log 2>&1 || true
error=$(grep -om1 'has invalid magic number.*' again.log || true)
echo "ZooKeeper $(grep -om1 'zookeeper.version=[0-9.]*' log | cut -d= -f2)"
echo "expected: the header is synced before the padding, or a log of zeros is ignored"
echo "observed: the first calls on a new log are: $calls"
echo "with a next log of zeros, it exits: $error"
[[ $calls = "write pwrite64 write fdatasync" && $error ]] ||
  { echo "The behaviour has changed."; exit 1; }
