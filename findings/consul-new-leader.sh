#!/usr/bin/env bash
# Consul 1.7.3: a new leader answers a read without a write that its predecessor has acknowledged.
#
# For reads in the default mode, the manual names one source of stale values: an old leader that
# does not know of its successor yet. Here the old leader is dead, and no link has failed. The new
# one has the write in its log, but answers reads before it has applied that log. So a plain
# restart of the leader can make a key vanish for a moment.
#
# Output seen:
#   the new leader answers 404 for an acknowledged key, and later 200
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Consul"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge consul=1.7.3 \
  >install.log 2>&1 || { cat install.log; exit 2; }
python3 - <<'EOF'
import atexit, json, random, subprocess, sys, threading, time
from http.client import HTTPConnection, HTTPException

base, servers = random.randrange(20000, 30000, 100), {}
atexit.register(lambda: [(it.kill(), it.wait()) for it in servers.values()])


def start(n):
    ports = {"http": base + n, "server": base + 10 + n, "serf_lan": base + 20 + n, "dns": -1,
             "serf_wan": -1}
    with open(f"{n}.json", "w") as file:
        json.dump({"server": True, "bootstrap_expect": 3, "node_name": f"n{n}", "ports": ports,
                   "data_dir": f"data{n}", "bind_addr": "127.0.0.1", "disable_update_check": True,
                   "retry_join": [f"127.0.0.1:{base + 20 + it}" for it in range(3)],
                   "retry_interval": "1s", "performance": {"raft_multiplier": 1}}, file)
    servers[n] = subprocess.Popen(["env/bin/consul", "agent", "-config-file", f"{n}.json"],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def ask(n, path, body=None):
    connection = HTTPConnection("127.0.0.1", base + n, timeout=10)
    try:
        connection.request("PUT" if body else "GET", f"/v1/{path}", body)
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, HTTPException):
        return None, b""
    finally:
        connection.close()


def leader():
    for _ in range(300):
        if all(ask(n, "kv/ready", "1")[0] == 200 for n in servers):
            return int(json.loads(ask(0, "status/leader")[1]).split(":")[1]) - base - 10
        time.sleep(0.1)
    sys.exit(2)


def read_until_found(n, key, statuses):
    end = time.monotonic() + 15
    while 200 not in statuses and time.monotonic() < end:
        statuses.append(ask(n, key)[0])


for n in range(3):
    start(n)
print("Consul 1.7.3\nexpected: errors or 200 for an acknowledged key")
for attempt in range(1, 16):
    old, key, statuses = leader(), f"kv/key{attempt}", []
    if ask(old, key, "value") != (200, b"true"):
        continue
    servers[old].kill()
    servers[old].wait()
    readers = [threading.Thread(target=read_until_found, args=(n, key, statuses))
               for n in list(servers) * 40 if n != old]
    for reader in readers:
        reader.start()
        time.sleep(0.005)
    for reader in readers:
        reader.join()
    if 404 in statuses and 200 in statuses:
        print("observed: the new leader answers 404 for an acknowledged key, and later 200")
        print(f"(at failover {attempt})")
        sys.exit(0)
    start(old)
print("observed: no 404 in 15 failovers\nThe behaviour has changed.")
sys.exit(1)
EOF
