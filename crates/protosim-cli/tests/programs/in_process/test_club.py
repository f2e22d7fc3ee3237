"""A club with four lockers, a toggle for its newsletter, and tickets with random codes.

The first two have races, unless FIXED=1. The third is correct.
"""

import os
import random
import sqlite3
import tempfile
import unittest

import flask

app = flask.Flask(__name__)
DATABASE = os.path.join(tempfile.mkdtemp(), "club.db")
sqlite3.connect(DATABASE).executescript("""
    CREATE TABLE lockers (member TEXT);
    CREATE TABLE subscribers (member TEXT);
    CREATE TABLE tickets (member TEXT UNIQUE, text TEXT);
""")


@app.before_request
def connect():
    flask.g.database = sqlite3.connect(DATABASE, isolation_level=None)
    if "FIXED" in os.environ:
        execute("BEGIN IMMEDIATE")


@app.teardown_request
def disconnect(_):
    flask.g.database.commit()
    flask.g.database.close()


def execute(*arguments):
    return flask.g.database.execute(*arguments)


@app.post("/lockers")
def rent():
    if len(execute("SELECT * FROM lockers").fetchall()) == 4:
        return "", 409
    execute("INSERT INTO lockers VALUES ('ann')")
    return "", 201


@app.post("/newsletter")
def toggle():
    if execute("SELECT * FROM subscribers").fetchall():
        execute("DELETE FROM subscribers WHERE member = 'ann'")
    else:
        execute("INSERT INTO subscribers VALUES ('ann')")
    return "", 204


@app.post("/tickets")
def print_ticket():
    text = "Say " + random.choice("abcdefghijklmnopqrstuvwxyz") + random.choice("aeiou") + " at the door"
    is_new = execute("INSERT OR IGNORE INTO tickets VALUES ('ann', ?)", [text]).rowcount
    return "", 201 if is_new else 409


class Club(unittest.TestCase):
    def test_each_route(self):
        for path in ("/lockers", "/newsletter", "/tickets"):
            self.assertLess(app.test_client().post(path).status_code, 300)
