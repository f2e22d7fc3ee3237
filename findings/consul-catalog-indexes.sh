#!/usr/bin/env bash
# Consul 1.7.3: an orderly restart changes the indexes of catalog entries that no one has touched.
#
# `CreateIndex` and `ModifyIndex` say when an entry was made and last changed, and a check-and-set
# compares the latter. A server that starts from a Raft snapshot gives each node the last index of
# that snapshot instead. Keys keep their indexes. So a check-and-set with the index from before the
# restart is refused, although the node is the same.
#
# Output seen:
#   key unchanged, node changed, check-and-set 409
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Consul"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge consul=1.7.3 \
  >install.log 2>&1 || { cat install.log; exit 2; }
python3 - <<'EOF'
import contextlib, json, random, subprocess, sys, time
from http.client import HTTPConnection

port = random.randrange(20000, 30000, 10)
ports = {"http": port, "server": port + 1, "serf_lan": port + 2, "dns": -1, "serf_wan": -1}
with open("config.json", "w") as file:
    json.dump({"server": True, "bootstrap": True, "node_name": "server", "ports": ports,
               "data_dir": "data", "bind_addr": "127.0.0.1", "disable_update_check": True,
               "performance": {"raft_multiplier": 1}}, file)


def ask(path, body=None):
    connection = HTTPConnection("127.0.0.1", port, timeout=20)
    connection.request("PUT" if body else "GET", f"/v1/{path}", body and json.dumps(body))
    response = connection.getresponse()
    return response.status, response.read()


@contextlib.contextmanager
def server():
    command = ["env/bin/consul", "agent", "-config-file", "config.json"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            for _ in range(300):
                time.sleep(0.1)
                with contextlib.suppress(OSError):
                    if ask("kv/ready", 1)[0] == 200:
                        break
            yield
        finally:
            process.terminate()


def entries():
    return json.loads(ask("kv/key")[1]), json.loads(ask("catalog/node/web")[1])["Node"]


with server():
    ask("catalog/register", {"Node": "web", "Address": "127.0.0.2"})
    ask("kv/key", 1)
    ask("kv/other", 1)
    before = entries()
    ask("snapshot")  # A backup makes the server take a Raft snapshot, as a long log does.
with server():
    after = entries()
    status, _ = ask("txn", [{"Node": {"Verb": "cas", "Node": before[1]}}])
key, node = ("unchanged" if old == new else "changed" for old, new in zip(before, after))
observed = f"key {key}, node {node}, check-and-set {status}"
print("Consul 1.7.3\nexpected: key unchanged, node unchanged, check-and-set 200")
print(f"observed: {observed}")
for name in "CreateIndex", "ModifyIndex":
    print(f"({name} {before[1][name]} becomes {after[1][name]})")
if observed != "key unchanged, node changed, check-and-set 409":
    sys.exit("The behaviour has changed.")
EOF
