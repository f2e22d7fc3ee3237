"""Connects the nodes, assigns their roles, and imports an access key."""

import json
import sys
import time
from urllib.request import Request, urlopen

access_key, secret, addresses = sys.argv[1], sys.argv[2], sys.argv[3].split(",")


def call(name, body=None, address=addresses[0]):
    url, headers = f"http://{address}:3903/v2/{name}", {"Authorization": "Bearer test"}
    return json.load(urlopen(Request(url, body and json.dumps(body).encode(), headers)))


ids = {it: call("GetClusterStatus", address=it)["nodes"][0]["id"] for it in addresses}
for address in addresses:
    call("ConnectClusterNodes", [f"{ids[it]}@{it}:3901" for it in ids if it != address], address)
roles = [{"id": ids[it], "zone": it, "capacity": 10**9, "tags": []} for it in addresses]
call("UpdateClusterLayout", {"roles": roles})
call("ApplyClusterLayout", {"version": 1})
time.sleep(3)  # The layout must reach the other nodes.
call("ImportKey", {"accessKeyId": access_key, "secretAccessKey": secret, "name": "test"})
call(f"UpdateKey?id={access_key}", {"allow": {"createBucket": True}})
