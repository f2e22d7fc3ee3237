"""A replica of a list. Each connection brings an operation, and each one goes through the log."""

import contextlib
import json
import socket
import sys

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated

name, names, batch_bytes, use_batch = sys.argv[1:]
LEADER = 2


class Elements(SyncObj):
    def __init__(self):
        settings = SyncObjConf(
            appendEntriesBatchSizeBytes=int(batch_bytes),
            appendEntriesUseBatch=use_batch == "1",
            connectionRetryTime=0.2,
            onStateChanged=lambda _, new: new == LEADER and print(f"{name} is the leader"),
        )
        others = [f"{other}:4321" for other in names.split(",") if other != name]
        super().__init__(f"{name}:4321", others, settings)
        self.elements = []

    @replicated
    def perform(self, element):
        if element is None:
            return self.elements
        self.elements.append(element)
        return None


def serve(connection):
    def answer(result, error):
        outcome = "ok" if error == FAIL_REASON.SUCCESS else "unknown"
        with connection, contextlib.suppress(OSError):
            connection.sendall(json.dumps({"outcome": outcome, "value": result}).encode() + b"\n")

    connection.settimeout(0.1)
    with contextlib.suppress(OSError, ValueError):
        elements.perform(json.loads(connection.recv(4096)).get("value"), callback=answer)


elements = Elements()
listener = socket.create_server(("", 7000))
while True:
    serve(listener.accept()[0])
