"""Runs each line that it receives as an SQL script.

Its arguments are the database file, the size of its connection pool, and pragmas.
"""

import json
import queue
import signal
import socket
import sqlite3
import sys
import threading

file, pool_size, *pragmas = sys.argv[1:]


def connect():
    database = sqlite3.connect(file, isolation_level=None, check_same_thread=False)
    database.text_factory = lambda data: data.decode("latin1")
    for pragma in pragmas:
        database.execute(f"PRAGMA {pragma}").fetchall()
    return database


def run(database, line):
    """Returns the rows of the last statement. An error rolls back the open transaction."""
    try:
        for statement in line.split(" ; "):
            rows = database.execute(statement).fetchall()
        return json.dumps(rows, default=lambda blob: f"x'{blob.hex()}'")
    except sqlite3.Error as error:
        database.rollback()
        if str(error) == "no such table: sqlite_sequence":
            return "[]"  # Any sequence may create this table, and the dumps of all read it.
        if "malformed" in str(error) or "not a database" in str(error):
            print(error, file=sys.stderr)
        return f"error: {error}"


def serve(client):
    database = pool.get()
    try:
        with client, client.makefile() as lines:
            for line in lines:
                client.sendall(run(database, line).encode() + b"\n")
    except ConnectionError:
        pass
    finally:
        database.rollback()
        pool.put(database)


pool = queue.SimpleQueue()
for _ in range(int(pool_size)):
    pool.put(connect())

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
try:
    with socket.create_server(("", 7000)) as listener:
        while True:
            threading.Thread(target=serve, args=[listener.accept()[0]], daemon=True).start()
finally:
    # Closing the last connection checkpoints the log.
    for _ in range(int(pool_size)):
        pool.get().close()
