#!/usr/bin/env bash
# etcd 3.4.16: the value of a missing key is neither equal to "me" nor different from it.
#
# "Take the lock unless I hold it" is a transaction that compares the value with `!=`. On a free
# lock it fails, for ever. The API documentation doesn't say that comparisons of the value fail
# if the key is missing. Comparisons of revisions treat a missing key as 0.
#
# Output seen:
#   value = "me": FAILURE, value != "me": FAILURE
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs etcd"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge etcd=3.4.16 \
  >install.log 2>&1 || { cat install.log; exit 2; }
port=$((20000 + RANDOM % 10000))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=$client
env/bin/etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" \
  --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
  --initial-cluster "default=$peer" >server.log 2>&1 &
server=$!
for _ in {1..100}; do
  env/bin/etcdctl endpoint health >/dev/null 2>&1 && break
  kill -0 "$server" || { tail server.log; exit 2; }
  sleep 0.1
done
compare() { # The empty lines end the lists of comparisons and of operations.
  printf 'value("lock") %s "me"\n\n\n\n' "$1" | env/bin/etcdctl txn | head -n 1
}
observed="value = \"me\": $(compare '='), value != \"me\": $(compare '!=')"
printf 'etcd 3.4.16\nexpected: value = "me": FAILURE, value != "me": SUCCESS\n'
printf 'observed: %s\n' "$observed"
[ "$observed" = 'value = "me": FAILURE, value != "me": FAILURE' ] ||
  { echo "The behaviour has changed."; exit 1; }
