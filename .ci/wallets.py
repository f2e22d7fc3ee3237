"""The Flask application that docs/guides/cluster.md assumes, for .ci/guides."""

import os

import flask
import psycopg

app = flask.Flask(__name__)


def execute(statement, *values):
    # The guide has a URL for SQLAlchemy, which names the driver.
    with psycopg.connect(os.environ["DATABASE_URL"].replace("+psycopg", "")) as connection:
        cursor = connection.execute(statement, values)
        return cursor.description and cursor.fetchone()[0]


@app.cli.command()
def migrate():
    execute("CREATE TABLE IF NOT EXISTS deposits (wallet int, amount int)")


@app.post("/wallets/<int:wallet>/deposits")
def deposit(wallet):
    execute("INSERT INTO deposits VALUES (%s, %s)", wallet, flask.request.json["amount"])
    return {}


@app.get("/wallets/<int:wallet>")
def balance(wallet):
    return {"balance": execute("SELECT sum(amount) FROM deposits WHERE wallet = %s", wallet) or 0}
