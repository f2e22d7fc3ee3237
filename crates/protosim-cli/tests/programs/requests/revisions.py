"""Adds its path to a document. A unique revision stops most races, but it is read too late."""

import sqlite3
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def connect():
    return sqlite3.connect("doc.db", isolation_level=None)


class Handler(BaseHTTPRequestHandler):
    def do_PATCH(self):
        db = connect()
        [(text,)] = db.execute("SELECT text FROM doc")
        [(revision,)] = db.execute("SELECT count(*) FROM revisions")
        try:
            db.execute("BEGIN")
            db.execute("INSERT INTO revisions VALUES (?)", [revision])
            db.execute("UPDATE doc SET text = ?", [" ".join(sorted({*text.split(), self.path}))])
            db.execute("COMMIT")
            self.send_response(200)
        except sqlite3.IntegrityError:
            self.send_response(409)
        db.close()
        self.end_headers()


connect().executescript("""
    CREATE TABLE doc (text);
    CREATE TABLE revisions (number UNIQUE);
    INSERT INTO doc VALUES ('')""")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
