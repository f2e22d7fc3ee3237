"""Runs each line that it gets as a script of SQL. Its arguments are the file, and pragmas."""

import json
import signal
import socket
import sqlite3
import sys

database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.text_factory = lambda data: data.decode("latin1")
for pragma in sys.argv[2:]:
    database.execute(f"PRAGMA {pragma}").fetchall()


def run(line):
    """Returns the rows of the last statement. A transaction that is still open is rolled back."""
    try:
        for statement in line.split(" ; "):
            rows = database.execute(statement).fetchall()
        return json.dumps([[it if type(it) is not bytes else f"x'{it.hex()}'" for it in row]
                           for row in rows])
    except sqlite3.Error as error:
        if str(error) == "no such table: sqlite_sequence":
            return "[]"  # Any sequence may create this table, and the dumps of all read it.
        if "malformed" in str(error) or "not a database" in str(error):
            print(error, file=sys.stderr)
        return f"error: {error}"
    finally:
        database.rollback()


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with socket.create_server(("", 7000)) as listener:
    try:
        while True:
            with listener.accept()[0] as connection, connection.makefile() as lines:
                for line in lines:
                    connection.sendall(run(line).encode() + b"\n")
    finally:
        database.close()
