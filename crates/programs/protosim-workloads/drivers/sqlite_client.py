"""Passes each operation on to a process of `sqlite_server.py`."""

import contextlib
import json
import socket

import common
import driver


class Forwarder(driver.Client):
    streams = {}

    def connect(self, server):
        connection = socket.create_connection((server, self.options.port), self.options.timeout)
        connection.sendall(json.dumps(vars(self.options)).encode() + b"\n")
        return connection, connection.makefile("rb")

    def outcome(self, operation):
        server = operation["server"]
        # The operation can have no effect until there is a connection.
        outcome = "fail"
        try:
            connection, lines = self.streams.pop(server, None) or self.connect(server)
            outcome = "unknown"
            connection.sendall(json.dumps(operation).encode() + b"\n")
            reply = json.loads(lines.readline())
        except OSError as error:
            return {"outcome": outcome, "error": common.first_line(error)}
        except ValueError:
            return {"outcome": outcome, "error": "the process has ended"}
        self.streams[server] = connection, lines
        return reply


client = Forwarder(driver.parser(7000).parse_args())
for name in client.options.servers:
    with contextlib.suppress(OSError):
        client.streams[name] = client.connect(name)
client.serve()
