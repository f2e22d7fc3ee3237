"""An order reads the stock before its transaction begins. With INSIDE=1, it reads it afterwards."""

import contextlib
import os
import sqlite3
import tempfile
import unittest

import flask

app = flask.Flask(__name__)
DATABASE = os.path.join(tempfile.mkdtemp(), "shop.db")


def connect():
    return contextlib.closing(sqlite3.connect(DATABASE, isolation_level=None))


@app.post("/orders")
def order():
    with connect() as database:
        if "INSIDE" in os.environ:
            database.execute("BEGIN")
        (items,) = database.execute("SELECT items FROM stock").fetchall()[0]
        if not database.in_transaction:
            database.execute("BEGIN")
        database.execute("SELECT cents FROM prices").fetchall()
        database.execute("UPDATE stock SET items = ?", [items - 1])
        database.commit()
    return "", 204


class Orders(unittest.TestCase):
    def test_order(self):
        with connect() as database:
            database.execute("CREATE TABLE stock AS SELECT 9 AS items")
            database.execute("CREATE TABLE prices AS SELECT 250 AS cents")
        self.assertEqual(app.test_client().post("/orders").status_code, 204)
