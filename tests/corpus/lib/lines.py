"""Shared by the stores: a durable log, and a server for the `lines` driver."""

import json
import os
import socket
import threading

BUGS = os.environ["BUGS"].split(",")


def sync_directory():
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def append(name, *records):
    with open(name, "a") as file:
        # The leading newline separates a record from a torn one before it.
        file.write("".join(f"\n{json.dumps(record)}\n" for record in records))
        file.flush()
        os.fsync(file)
    sync_directory()


def records(name):
    if not os.path.exists(name):
        return
    # A killed process may have left unsynced records, which clients are about to see.
    append(name)
    for line in open(name, errors="replace"):
        if line.startswith("[") and line.endswith("]\n") and "\0" not in line:
            yield json.loads(line)


def serve_serially(run):
    """Runs one command at a time."""
    lock = threading.Lock()

    def run_exclusively(*words):
        with lock:
            return run(*words)

    serve(run_exclusively)


def serve(run):
    def talk(connection):
        try:
            for line in connection.makefile():
                connection.sendall(json.dumps(run(*line.split())).encode() + b"\n")
        except ConnectionError:
            pass

    listener = socket.create_server(("", 7000))
    while True:
        threading.Thread(target=talk, args=listener.accept()[:1]).start()
