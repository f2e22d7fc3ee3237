"""A register is a ConfigMap."""

import encodings.idna  # The first connection would import it, in each run.
import json
import ssl
import sys
from http.client import HTTPException, HTTPSConnection

HEADERS = {"Authorization": "Bearer test", "Content-Type": "application/apply-patch+yaml"}
# Each server signs its own certificate.
context = ssl._create_unverified_context()
connections = {}


def perform(f, server, key, value=None, **_):
    if server not in connections:
        connections[server] = HTTPSConnection(server, 6443, timeout=2, context=context)
    connection, path = connections[server], f"/api/v1/namespaces/default/configmaps/{key}"
    if f == "read":
        connection.request("GET", path, headers=HEADERS)
    else:
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": key},
                "data": {"value": str(value)}}
        connection.request("PATCH", f"{path}?fieldManager=test", json.dumps(body), HEADERS)
    response = connection.getresponse()
    body = json.load(response)
    if (f, response.status) == ("read", 404):
        return None
    if response.status not in (200, 201):
        raise OSError(body["message"])
    return body["data"]["value"]


for line in sys.stdin:
    operation = json.loads(line)
    try:
        reply = {"outcome": "ok", "value": perform(**operation)}
    except (OSError, HTTPException, ValueError) as error:
        connections.pop(operation["server"]).close()
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
