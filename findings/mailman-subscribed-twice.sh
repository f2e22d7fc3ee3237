#!/usr/bin/env bash
# GNU Mailman 3.3.10 (PyPI): a double click subscribes one address twice to the same list.
#
# A repeated subscription gets 409, but no unique index backs that check. The REST server has two
# workers by default, so two overlapping requests both succeed. Deleting the membership then leaves
# the address on the list. The script sends such pairs until that happens.
#
# Output seen:
#   statuses: [201, 201], subscriptions: 2, after leaving once: 1
set -euo pipefail
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  mailman==3.3.10 sqlalchemy==2.0.59 requests==2.34.2 \
  >install.log 2>&1 || { cat install.log; exit 2; }
export PYTHONPATH=$work/packages
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
cat > mailman.cfg <<END
[paths.here]
var_dir: $work/var
[mta]
incoming: mailman.mta.null.NullMTA
[webservice]
hostname: 127.0.0.1
port: $port
END
packages/bin/runner -C mailman.cfg --runner=rest:0:1 >server.log 2>&1 &
for _ in {1..3000}; do (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null && break; sleep 0.1; done
cat > race.py <<'END'
import sys, requests
from concurrent.futures import ThreadPoolExecutor

def call(method, path, **body):
    url = f"{sys.argv[1]}/3.1/{path}"
    return requests.request(method, url, data=body, auth=("restadmin", "restpass"))

def subscribe(address):
    return call("POST", "members", list_id="news.example.org", subscriber=address, pre_verified=True,
                pre_confirmed=True, pre_approved=True, send_welcome_message=False).status_code

def memberships(address):
    roster = call("GET", "lists/news.example.org/roster/member").json()
    return [entry["member_id"] for entry in roster["entries"] if entry["email"] == address]

call("POST", "domains", mail_host="example.org").raise_for_status()
call("POST", "lists", fqdn_listname="news@example.org").raise_for_status()
assert [subscribe("ann@example.org") for _ in range(2)] == [201, 409]
for attempt in range(100):
    address = f"reader{attempt}@example.org"
    call("POST", "users", email=address).raise_for_status()
    call("POST", f"addresses/{address}/verify").raise_for_status()
    statuses = sorted(ThreadPoolExecutor().map(subscribe, [address] * 2))
    if statuses == [201, 201]:
        break
before = memberships(address)
call("DELETE", f"members/{before[0]}").raise_for_status()
left = len(memberships(address))
print(f"statuses: {statuses}, subscriptions: {len(before)}, after leaving once: {left}")
END
observed=$(timeout 100 python3 race.py "http://127.0.0.1:$port") || { tail server.log; exit 1; }
echo "Mailman 3.3.10"
echo "expected: statuses: [201, 409], subscriptions: 1, after leaving once: 0"
echo "observed: $observed"
[ "$observed" = "statuses: [201, 201], subscriptions: 2, after leaving once: 1" ] ||
  { echo "The behaviour has changed."; exit 1; }
