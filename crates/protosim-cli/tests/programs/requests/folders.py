"""Deletes a folder only if it is empty, but checks that outside of its transaction."""

import sqlite3
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def connect():
    return sqlite3.connect("folders.db", isolation_level=None)


class Handler(BaseHTTPRequestHandler):
    def answer(self, status):
        self.send_response(status)
        self.end_headers()

    def do_POST(self):
        insertion = connect().execute("INSERT OR IGNORE INTO files SELECT name FROM folders")
        self.answer(200 if insertion.rowcount else 404)

    def do_DELETE(self):
        db = connect()
        if self.path == "/folder/file":
            db.execute("DELETE FROM files")
        elif db.execute("SELECT * FROM files").fetchall():
            return self.answer(409)
        else:
            db.executescript("BEGIN; DELETE FROM files; DELETE FROM folders; COMMIT")
        self.answer(200)


connect().executescript("""
    CREATE TABLE folders (name);
    CREATE TABLE files (folder UNIQUE);
    INSERT INTO folders VALUES ('folder')""")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
