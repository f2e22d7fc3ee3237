"""Reads one operation on each line, asks a server, and writes the outcome.

    {"f": "write", "key": "k0", "value": 7, "server": "server"}  ->  {"outcome": "ok"}
    {"f": "read", "key": "k0", "server": "server"}               ->  {"outcome": "ok", "value": 7}
"""

import json
import socket
import sys


def perform(operation):
    try:
        connection = socket.create_connection((operation["server"], int(sys.argv[1])), timeout=1)
    except OSError as error:
        # Nothing was sent, so the operation certainly had no effect.
        return {"outcome": "fail", "error": str(error)}
    try:
        with connection:
            connection.sendall(json.dumps(operation).encode() + b"\n")
            return {"outcome": "ok", "value": json.loads(connection.makefile().readline())}
    except (OSError, ValueError) as error:
        # It may have happened, or it may still happen.
        return {"outcome": "unknown", "error": str(error)}


for line in sys.stdin:
    print(json.dumps(perform(json.loads(line))), flush=True)
