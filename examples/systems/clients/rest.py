"""A register is the resource /KEY, with GET and PUT. The argument is the port."""

import encodings.idna  # The first connection would import it, in each run.
import json
import sys
from http.client import HTTPConnection, HTTPException


def perform(f, server, key, value="", **_):
    connection = HTTPConnection(server, int(sys.argv[1]), timeout=1)
    connection.request("GET" if f == "read" else "PUT", f"/{key}", str(value))
    response = connection.getresponse()
    body = response.read().decode().strip()
    # dqlite reports missing keys and errors in the body, with the status 200.
    if body.endswith("no rows in result set"):
        return None
    if response.status != 200 or body.startswith("Error"):
        raise OSError(f"{response.status} {body}")
    return body or None


for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (OSError, HTTPException) as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
