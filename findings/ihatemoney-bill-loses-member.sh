#!/usr/bin/env bash
# I Hate Money 7.2.1 (PyPI) on SQLite: an accepted bill for two people is owed by only one.
#
# A member with bills is only deactivated, and a bill for a deleted member is refused. Both checks
# run before their transaction begins. If a bill and a removal overlap, both succeed, the member is
# deleted, and the others owe that share. The script sends such pairs until that happens.
#
# Output seen:
#   bill: 201, removal: 200, members who owe it: ['ann']
set -euo pipefail
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  ihatemoney==7.2.1 sqlalchemy==2.0.59 gunicorn==27.0.1 \
  >install.log 2>&1 || { cat install.log; exit 2; }
export PYTHONPATH=$work/packages
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
printf 'SQLALCHEMY_DATABASE_URI = "sqlite:///%s/db"\nSECRET_KEY = "test"\n' "$work" > settings.cfg
IHATEMONEY_SETTINGS_FILE_PATH=$work/settings.cfg python3 -m gunicorn --preload --workers 2 \
  --bind "127.0.0.1:$port" ihatemoney.wsgi:application >server.log 2>&1 &
for _ in {1..3000}; do (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null && break; sleep 0.1; done
cat > race.py <<'END'
import sys, requests
from concurrent.futures import ThreadPoolExecutor

url = sys.argv[1] + "/api/projects"
requests.post(url, json=dict(name="trip", id="trip", password="pw", contact_email="a@example.org"))
token = requests.get(url + "/trip/token", auth=("trip", "pw")).json()["token"]

def call(method, path, **body):
    headers = {"Authorization": "Bearer " + token}
    return requests.request(method, f"{url}/trip/{path}", json=body, headers=headers)

ann = call("POST", "members", name="ann").json()
for attempt in range(200):
    guest = call("POST", "members", name=f"guest{attempt}").json()
    # The first attempt is the control: it sends one request after the other.
    pool = ThreadPoolExecutor(2 if attempt else 1)
    bill = pool.submit(call, "POST", "bills", date="2025-05-01", what="lunch", amount=30, payer=ann,
                       payed_for=[ann, guest], bill_type="Expense")
    removal = pool.submit(call, "DELETE", f"members/{guest}").result()
    bill = bill.result()
    if bill.ok:
        owers = [member["name"] for member in call("GET", f"bills/{bill.json()}").json()["owers"]]
        if len(owers) < 2:
            assert attempt > 0
            break
print(f"bill: {bill.status_code}, removal: {removal.status_code}, members who owe it: {owers}")
END
observed=$(timeout 100 python3 race.py "http://127.0.0.1:$port") || { tail server.log; exit 1; }
echo "I Hate Money 7.2.1"
echo "expected: the bill is refused, or two members owe it"
echo "observed: $observed"
[ "$observed" = "bill: 201, removal: 200, members who owe it: ['ann']" ] ||
  { echo "The behaviour has changed."; exit 1; }
