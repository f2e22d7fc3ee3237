"""Sends each command as a line over TCP, and reads one line: JSON, text, or `error: REASON`."""

import socket

import relay


def send(server, commands):
    with socket.create_connection((server, options.port), options.timeout) as connection:
        with connection.makefile("rb") as lines:
            for command in commands:
                connection.sendall(command.encode() + b"\n")
                line = lines.readline()
                if not line.endswith(b"\n"):
                    raise OSError("the connection is closed")
                is_error = line.startswith(b"error: ")
                yield relay.Error(relay.decoded(line[7:])) if is_error else relay.decoded(line)


options = relay.parser(None).parse_args()
relay.serve(send)
