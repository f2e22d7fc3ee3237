"""Minimal clients for Redis and PostgreSQL, so that the images need no packages."""

import socket
import struct

TIMEOUT = 5


def redis(command):
    """Sends one command, and returns the last word of its reply, or None."""
    with socket.create_connection(("queue", 6379), TIMEOUT) as connection:
        connection.sendall(f"{command}\r\nQUIT\r\n".encode())
        words = connection.makefile().read().split()
    if len(words) < 2 or words[0].startswith("-"):
        raise ConnectionError(words)
    return None if words[0] in ("$-1", "*-1") else words[-2]


def sql(statement):
    """Executes one statement, and returns the number of its rows."""
    def sized(body):
        return struct.pack("!i", len(body) + 4) + body

    with socket.create_connection(("db", 5432), TIMEOUT) as connection:
        connection.sendall(sized(b"\0\3\0\0user\0postgres\0\0"))
        connection.sendall(b"Q" + sized(statement.encode() + b"\0"))
        stream = connection.makefile("rb")
        while (kind := stream.read(1)) not in (b"", b"E"):
            body = stream.read(struct.unpack("!i", stream.read(4))[0] - 4)
            if kind == b"C":
                connection.sendall(b"X" + sized(b""))
                return int(body[:-1].split()[-1])
    raise ConnectionError(statement)
