"""An application of the library SQLite: one process for each client, all on one database.

Its arguments are the file, and pragmas for each connection, such as `journal_mode=wal`.
"""

import contextlib
import json
import os
import signal
import socket
import sqlite3
import sys
import types

import sql


def connect(timeout):
    database = sqlite3.connect(sys.argv[1], timeout, isolation_level=None)
    for pragma in sys.argv[2:]:
        database.execute(f"PRAGMA {pragma}").fetchall()
    return database


class Sqlite(sql.Sql):
    errors = (sqlite3.Error,)
    database = None

    def run(self, statement):
        self.database = self.database or connect(self.options.timeout / 2)
        return self.database.execute(statement)

    def begin(self):
        return "BEGIN IMMEDIATE" if self.seed % 2 else "BEGIN"

    def padding(self):
        return f"zeroblob({self.size})"

    def abandon(self, error):
        if "locked" not in str(error):
            print(f"error: {error}", file=sys.stderr)
        if self.database:
            with contextlib.suppress(sqlite3.Error):
                self.database.rollback()

    def has_aborted(self, error):
        return "locked" in str(error)

    def command(self, statement):
        rows = super().command(statement).fetchall()
        if statement.endswith("_check") and rows != [("ok",)]:
            print(f"error: the database is malformed: {rows[0][0]!r}", file=sys.stderr)


with contextlib.closing(connect(0)) as first:
    first.execute(sql.SCHEMA)
print(f"SQLite {sqlite3.sqlite_version} has opened {sys.argv[1]}")
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as connection:
        if os.fork() == 0:
            listener.close()
            with contextlib.suppress(OSError, ValueError):
                lines = connection.makefile("r")
                client = Sqlite(types.SimpleNamespace(**json.loads(lines.readline())))
                client.serve(lines, connection.makefile("w"))
            os._exit(0)
