"""Serves `POST /NAME` with the function NAME of a module. Each request is one transaction."""

import importlib
import json
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

handlers = importlib.import_module(sys.argv[1])


def reset(db):
    """The tests call this before each of them."""
    db.execute("TRUNCATE users, shows, tickets, vouchers")
    db.execute("INSERT INTO shows VALUES ('hamlet', 1)")
    db.execute("INSERT INTO vouchers VALUES ('WELCOME', 10)")
    return 200


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        fields = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        handle = reset if self.path == "/reset" else getattr(handlers, self.path[1:])
        try:
            with closing(psycopg2.connect("")) as connection:
                status = handle(connection.cursor(), **fields)
                connection.commit()
        except psycopg2.Error as error:
            self.log_error("%s", error)
            status = 500
        self.send_response(status)
        self.end_headers()

    def log_request(self, *_):
        pass


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
