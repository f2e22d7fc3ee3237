#!/usr/bin/env bash
# Consul 1.7.3: a health check keeps the old tags of its service, until the server restarts.
#
# A check in the catalog gets a copy of its service's tags when it is registered. Registering the
# service with other tags leaves that copy as it is, so a filter on `ServiceTags` selects the check
# by a tag that the service has lost. A server that starts from a Raft snapshot makes the copy again,
# and then answers the same consistent query differently, although nothing was written.
#
# Output seen:
#   checks with the tag "old": 1 before the restart, 0 after it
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


def register(tag, **more):
    service = {"Service": "web", "Tags": [tag]}
    body = {"Node": "web", "Address": "127.0.0.2", "Service": service, **more}
    assert ask("catalog/register", body)[0] == 200


def checks():
    return len(json.loads(ask("health/checks/web?consistent&filter=old+in+ServiceTags")[1]))


with server():
    register("old", Check={"Name": "alive", "ServiceID": "web", "Status": "passing"})
    register("new")
    before = checks()
    ask("snapshot")  # A backup makes the server take a Raft snapshot, as a long log does.
with server():
    after = checks()
print(f'Consul 1.7.3\nchecks with the tag "old": {before} before the restart, {after} after it')
if (before, after) != (1, 0):
    sys.exit("The behaviour has changed.")
EOF
