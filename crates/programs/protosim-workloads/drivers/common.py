"""What all drivers share.

A store has up to three files:

- `NAME_connection.py` speaks its protocol. It never retries, since that could repeat an effect.
- `NAME_client.py` turns the operations of `[workload.model]` into commands. See `driver.py`.
- `NAME_relay.py` passes on the commands of `[workload.store]`. See `relay.py`.
"""

import argparse
import socket


class ErrorReply(str):
    """The reply with which a store has rejected a command."""


def parser(default_port):
    """The options of every driver. The key `driver` may override those that protosim passes."""
    options = argparse.ArgumentParser()
    options.add_argument("--timeout", type=float, help="for each reply, in seconds")
    options.add_argument("--port", type=int, default=default_port, required=not default_port)
    return options


def names(text):
    """Parses a comma-separated option."""
    return text.split(",") if text else []


def first_line(error):
    return str(error).partition("\n")[0] or type(error).__name__


def load_resolver():
    """The first name lookup loads modules. Before the snapshot, that happens once for all runs."""
    socket.getaddrinfo(socket.gethostname(), 0)


def connect(host, port, timeout):
    connection = socket.create_connection((host, port), timeout)
    # A request is written at once, so its last segment has nothing to wait for.
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection
