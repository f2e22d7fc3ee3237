#!/usr/bin/env bash
# OpenStack Placement 16.0.0 (PyPI) on MySQL 9.6.0: two writers both create the same consumer.
#
# `"consumer_generation": null` says that the writer expects no earlier allocations, so the second
# of two such requests gets 409. If they overlap, the loser's INSERT violates a unique key. Placement
# then adopts the winner's consumer with its current generation, and replaces the allocation that it
# has just acknowledged. The script sends such pairs until that happens.
#
# Output seen:
#   statuses: [204, 204], allocations kept: 1
set -euo pipefail
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  openstack-placement==16.0.0 sqlalchemy==2.1.10 pymysql==1.2.4 gunicorn==27.0.1 requests==2.34.2 \
  >install.log 2>&1 || { cat install.log; exit 2; }
export PYTHONPATH=$work/packages
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge mysql-server=9.6.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
mysqld=(env/bin/mysqld --no-defaults --user="$(id -un)" --datadir="$work/db")
echo 'CREATE DATABASE placement;' > init.sql
"${mysqld[@]}" --initialize-insecure --init-file="$work/init.sql" 2>db.log
"${mysqld[@]}" --skip-networking --mysqlx=0 --socket="$work/socket" 2>db.log &
cat > placement.conf <<END
[api]
auth_strategy = noauth2
[placement_database]
connection = mysql+pymysql://root@localhost/placement?unix_socket=$work/socket
sync_on_startup = true
END
OS_PLACEMENT_CONFIG_DIR=$work python3 -m gunicorn --preload --threads 4 --bind "127.0.0.1:$port" \
  placement.wsgi.api:application >server.log 2>&1 &
for _ in {1..3000}; do (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null && break; sleep 0.1; done
cat > race.py <<'END'
import sys, uuid, requests
from concurrent.futures import ThreadPoolExecutor

def call(method, path, **body):
    headers = {"X-Auth-Token": "admin", "OpenStack-API-Version": "placement 1.39"}
    return requests.request(method, sys.argv[1] + path, json=body or None, headers=headers)

def allocate(host):
    return call("PUT", consumer, allocations={host: {"resources": {"VCPU": 1}}}, project_id="p",
                user_id="u", consumer_type="INSTANCE", consumer_generation=None).status_code

hosts = [call("POST", "/resource_providers", name=name).json()["uuid"] for name in "ab"]
for host in hosts:
    call("PUT", f"/resource_providers/{host}/inventories", resource_provider_generation=0,
         inventories={"VCPU": {"total": 9999}}).raise_for_status()
consumer = f"/allocations/{uuid.uuid4()}"
assert [allocate(host) for host in hosts] == [204, 409]
for _ in range(300):
    consumer = f"/allocations/{uuid.uuid4()}"
    statuses = sorted(ThreadPoolExecutor().map(allocate, hosts))
    kept = len(call("GET", consumer).json()["allocations"])
    if statuses == [204, 204]:
        break
print(f"statuses: {statuses}, allocations kept: {kept}")
END
observed=$(timeout 100 python3 race.py "http://127.0.0.1:$port") || { tail server.log; exit 1; }
echo "Placement 16.0.0"
echo "expected: statuses: [204, 409], allocations kept: 1"
echo "observed: $observed"
[ "$observed" = "statuses: [204, 204], allocations kept: 1" ] ||
  { echo "The behaviour has changed."; exit 1; }
