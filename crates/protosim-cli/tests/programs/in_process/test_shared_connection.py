"""The application uses the connection of its test, whose transaction is never committed."""

import unittest

import flask
import psycopg2

app = flask.Flask(__name__)
cursor = psycopg2.connect("postgres://app@localhost/app").cursor()


@app.post("/visits")
def visit():
    cursor.execute("INSERT INTO visits VALUES (1)")
    return "", 201


class Visits(unittest.TestCase):
    def test_visit(self):
        cursor.execute("SHOW is_superuser")
        self.assertEqual(cursor.fetchall(), [("off",)])
        cursor.execute("CREATE TABLE visits (n int)")
        cursor.connection.commit()
        self.assertEqual(app.test_client().post("/visits").status_code, 201)
