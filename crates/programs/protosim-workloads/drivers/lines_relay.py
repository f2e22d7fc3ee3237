"""Sends each command as a line over TCP, and reads one line: JSON, text, or `error: REASON`."""

import socket

import common
import relay

ERROR_PREFIX = b"error: "


def send(server, commands):
    with socket.create_connection((server, options.port), options.timeout) as connection:
        with connection.makefile("rb") as lines:
            for command in commands:
                connection.sendall(command.encode() + b"\n")
                line = lines.readline()
                if not line.endswith(b"\n"):
                    raise OSError("the connection is closed")
                if line.startswith(ERROR_PREFIX):
                    yield common.ErrorReply(relay.decoded(line[len(ERROR_PREFIX):]))
                else:
                    yield relay.decoded(line)


options = common.parser(None).parse_args()
relay.serve(send)
