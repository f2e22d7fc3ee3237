"""A client of Consul's key-value store. Its argument is the consistency of reads."""

import encodings.idna  # The first connection would import it, in each run.
import json
import sys
from http.client import HTTPConnection, HTTPException

READ = "?raw" if sys.argv[1] == "default" else f"?raw&{sys.argv[1]}"
connections = {}

for line in sys.stdin:
    operation = json.loads(line)
    server, path = operation["server"], f"/v1/kv/{operation['key']}"
    connection = connections.setdefault(server, HTTPConnection(server, 8500, timeout=0.5))
    try:
        if operation["f"] == "read":
            connection.request("GET", path + READ)
        else:
            connection.request("PUT", path, str(operation["value"]))
        response = connection.getresponse()
        body = response.read().decode()
        if response.status not in (200, 404):
            raise OSError(body)
        reply = {"outcome": "ok", "value": body or None}
    except (OSError, HTTPException) as error:
        connection.close()
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
