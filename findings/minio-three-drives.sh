#!/usr/bin/env bash
# MinIO 2025-01-20: with one of three nodes down, an acknowledged object "does not exist".
#
# Three drives tolerate the loss of one, for writes and for reads. An object is written while the
# first node is down. That node returns just after a second one has stopped, so only one part of the
# object is left. MinIO cannot read it, but answers 404 and not 503. A client that takes 404 at its
# word may overwrite the object, or drop its own reference to it.
#
# Output seen:
#   put 200, get with two nodes 404, get with all nodes 200
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba curl ip; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
unshare -rn true || { echo "needs user namespaces"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge \
  minio-server=2025.01.20.14.49.07 >install.log 2>&1 || { cat install.log; exit 2; }

# In a container, MinIO refuses 127.0.0.1. So it gets another address, in a network of its own.
unshare -rn bash -euo pipefail <<'EOF'
trap 'kill -9 $(jobs -p); wait 2>/dev/null' EXIT
ip link set lo up
ip address add 192.0.2.1 dev lo
host=192.0.2.1:900 work=$PWD
# The first variable allows drives on the root device.
export MINIO_CI_CD=1 MINIO_BROWSER=off MINIO_UPDATE=off HOME=$work
start() {
  env/bin/minio server --address "$host$1" "http://$host"{0"$work"/0,1"$work"/1,2"$work"/2} \
    >>"log$1" 2>&1 &
  pid[$1]=$!
}
stop() {
  kill -9 "${pid[$1]}"
  wait "${pid[$1]}" 2>/dev/null || true
}
# ask PATTERN PATH [OPTIONS]: repeats a request to node 2 until its status matches, or for 30 s.
ask() {
  for _ in $(seq 30); do
    status=$(curl -s -m 10 -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 \
      -u minioadmin:minioadmin -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
      "${@:3}" "http://${host}2/$2" || true)
    [[ $status =~ $1 ]] && break
    sleep 1
  done
  echo "$status"
}

for node in 0 1 2; do start $node; done
[ "$(ask 200 bucket -X PUT)" = 200 ] || { cat log2; exit 2; }
sleep 5
stop 0
observed="put $(ask 200 bucket/object -X PUT -d value)"
sleep 3
stop 1
start 0
observed+=", get with two nodes $(ask '200|404' bucket/object)"
start 1
observed+=", get with all nodes $(ask 200 bucket/object)"
echo "MinIO 2025-01-20"
echo "expected: put 200, get with two nodes 503, get with all nodes 200"
echo "observed: $observed"
if [ "$observed" != "put 200, get with two nodes 404, get with all nodes 200" ]; then
  echo "The behaviour has changed."
  exit 1
fi
EOF
