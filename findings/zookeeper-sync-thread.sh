#!/usr/bin/env bash
# ZooKeeper 3.8.0: a follower leaks a thread each time that it rejoins its ensemble.
#
# A follower that loses its leader should stop its request processors before it starts new ones.
# But the old `SyncThread` stays. This matches ZOOKEEPER-4502, which Debian 12's package still has.
#
# Output seen:
#   sync threads at the start, and after each of three elections: 1 2 3 4
set -euo pipefail
work=$(mktemp -d)
trap 'kill -9 $(jobs -p) 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
for tool in curl dpkg java; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
for file in z/zookeeper/libzookeeper-java_3.8.0-11+deb12u2 s/snappy-java/libsnappy-java_1.1.8.3-1 \
  d/dropwizard-metrics/libdropwizard-metrics-java_3.2.6-1 \
  libs/libslf4j-java/libslf4j-java_1.7.32-1 c/commons-io/libcommons-io-java_2.11.0-2; do
  curl -sSf -o it.deb "http://deb.debian.org/debian/pool/main/${file}_all.deb" || exit 2
  dpkg --extract it.deb .
done
CLASSPATH=$(printf 'usr/share/java/%s.jar:' zookeeper-jute zookeeper slf4j-api slf4j-simple \
  metrics-core snappy-java commons-io)
export CLASSPATH

port=$((20000 + RANDOM % 10000))
start() {
  mkdir -p data$1
  echo $1 >data$1/myid
  printf '%s\n' tickTime=500 initLimit=20 syncLimit=20 dataDir="$work/data$1" \
    admin.enableServer=false \
    "server.1=127.0.0.1:$((port + 1)):$((port + 2));127.0.0.1:$((port + 3))" \
    "server.2=127.0.0.1:$((port + 4)):$((port + 5));127.0.0.1:$((port + 6))" >$1.cfg
  java -XX:TieredStopAtLevel=1 org.apache.zookeeper.server.quorum.QuorumPeerMain $1.cfg >$1.log 2>&1 &
}

start 1
follower=$!
counts=()
for election in 1 2 3 4; do
  start 2
  for _ in $(seq 120); do
    [ "$(grep -c 'following - broadcast' 1.log)" -ge $election ] && break
    sleep 0.5
  done
  sleep 2
  counts+=("$(cat /proc/$follower/task/*/comm | grep -c SyncThread || true)")
  kill $!
  wait $! || true
done

echo "ZooKeeper $(grep -om1 'zookeeper.version=[0-9.]*' 1.log | cut -d= -f2)"
echo "sync threads at the start, and after each of three elections: ${counts[*]}"
[ "${counts[*]}" = "1 2 3 4" ] || { echo "The behaviour has changed."; exit 1; }
