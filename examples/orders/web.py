"""The payments of a shop: POST /payments books one, and GET /revenue returns their sum."""

import json
import os
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg2

database = None


def execute(statement, *values):
    """Runs one statement. If the connection is broken, it connects again and repeats it."""
    global database
    for attempts_left in reversed(range(5)):
        try:
            if database is None or database.closed:
                database = psycopg2.connect(connect_timeout=2, tcp_user_timeout=2000,
                                            keepalives_idle=1, keepalives_interval=1)
                database.autocommit = True
            with database.cursor() as cursor:
                cursor.execute(statement, values)
                return cursor.fetchone() if cursor.description else None
        except psycopg2.OperationalError:
            if attempts_left == 0:
                raise
            time.sleep(0.5)


def pay(order, amount):
    if os.environ["IDEMPOTENT"] == "yes":
        execute("INSERT INTO payments VALUES (%s, %s) ON CONFLICT DO NOTHING", order, amount)
    else:
        # The mistake: the connection may break after the commit. The retry then pays again.
        execute("INSERT INTO payments (amount) VALUES (%s)", amount)


def revenue():
    return execute("SELECT coalesce(sum(amount), 0) FROM payments")[0]


class Handler(BaseHTTPRequestHandler):
    timeout = 1

    def do_GET(self):
        self.answer(revenue)

    def do_POST(self):
        payment = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer(lambda: pay(payment["order"], payment["amount"]))

    def answer(self, work):
        try:
            status, body = 200, work()
        except psycopg2.Error as error:
            status, body = 503, str(error).splitlines()[0]
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_request(self, *_):
        pass


HTTPServer(("", 8000), Handler).serve_forever()
