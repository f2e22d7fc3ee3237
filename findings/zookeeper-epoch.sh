#!/usr/bin/env bash
# ZooKeeper 3.9.3: a server acts in an epoch that it has not recorded durably.
#
# Zab requires that a server remembers the epoch that it has accepted, as Raft does with its term.
# ZooKeeper writes `acceptedEpoch` and `currentEpoch` to temporary files, syncs and renames them,
# but never syncs their directory. So a power loss can undo a rename after the leader was told. On
# ext4 and xfs, the sync of the second file saves the first rename. POSIX and btrfs can lose it even
# then, which the last part of this script does by hand. ZooKeeper 3.9.6 behaves the same.
#
# Output seen:
#   4 renames of these files, and the directory is synced 0 times
#   with the old acceptedEpoch, it exits: The accepted epoch, 0 is less than the current epoch, 1
set -euo pipefail
work=$(mktemp -d)
# shellcheck disable=SC2046 # Each process ID is an argument.
stop() { kill -9 $(cat "$work"/*.pid 2>/dev/null) 2>/dev/null || true; rm -f "$work"/*.pid; wait; }
trap 'stop; rm -rf "$work"' EXIT
cd "$work"
for tool in curl dpkg java strace; do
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
server=(java -XX:TieredStopAtLevel=1 org.apache.zookeeper.server.quorum.QuorumPeerMain)
for n in 1 2; do
  mkdir data$n
  echo $n >data$n/myid
  printf '%s\n' tickTime=500 initLimit=20 syncLimit=20 dataDir="$work/data$n" \
    admin.enableServer=false \
    "server.1=127.0.0.1:$((port + 1)):$((port + 2));127.0.0.1:$((port + 3))" \
    "server.2=127.0.0.1:$((port + 4)):$((port + 5));127.0.0.1:$((port + 6))" >$n.cfg
  strace -f --seccomp-bpf -y -o $n.trace -e trace=rename,renameat,fsync,fdatasync,sync,syncfs \
    sh -c 'echo $$ >$0.pid; exec "$@"' $n "${server[@]}" $n.cfg >$n.log 2>&1 &
done
for _ in $(seq 120); do
  grep -qE '(leading|following) - broadcast' 1.log && break
  sleep 0.5
done
grep -qE '(leading|following) - broadcast' 1.log || { tail 1.log; exit 2; }
stop 2>/dev/null

renames=$(grep -cE 'rename.*(accepted|current)Epoch"' 1.trace || true)
syncs=$(grep -cE 'sync\([0-9]*<.*/version-2>|syncfs\(| sync\(' 1.trace || true)
echo "ZooKeeper $(grep -om1 'zookeeper.version=[0-9.]*' 1.log | cut -d= -f2)"
echo "expected: the directory is synced before the server acts in the new epoch"
echo "observed: $renames renames of these files, and the directory is synced $syncs times"
printf 0 >data1/version-2/acceptedEpoch
timeout 60 "${server[@]}" 1.cfg >again.log 2>&1 || true
error=$(grep -om1 'The accepted epoch.*' again.log || true)
echo "with the old acceptedEpoch, it exits: $error"
[[ $renames -ge 4 && $syncs = 0 && $error ]] || { echo "The behaviour has changed."; exit 1; }
