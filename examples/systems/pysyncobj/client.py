"""Passes each operation on to a replica."""

import encodings.idna  # The first connection would import it, in each run.
import json
import socket
import sys

for line in sys.stdin:
    try:
        with socket.create_connection((json.loads(line)["server"], 7000), timeout=1) as server:
            server.sendall(line.encode())
            reply = json.loads(server.makefile().readline())
    except (OSError, ValueError) as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
