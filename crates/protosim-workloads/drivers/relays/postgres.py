"""Sends statements to PostgreSQL. Those of one command are a transaction."""

import contextlib
import select

import psycopg2
from psycopg2 import extensions

import relay


def wait(connection):
    """libpq itself has no timeout for a statement."""
    while (state := connection.poll()) != extensions.POLL_OK:
        lists = ([connection], []) if state == extensions.POLL_READ else ([], [connection])
        if not any(select.select(*lists, [], options.timeout)):
            raise TimeoutError("timed out")


def send(server, commands):
    connection = psycopg2.connect(options.connect, host=server, port=options.port)
    with contextlib.closing(connection):
        connection.autocommit = True
        cursor = connection.cursor()
        for command in commands:
            try:
                cursor.execute(command)
                yield cursor.fetchall() if cursor.description else cursor.statusmessage
            except psycopg2.Error as error:
                # These classes are about the connection, a shutdown, and a conflict with recovery.
                if (error.pgcode or "08")[:2] in ("08", "57") or "recovery" in str(error):
                    raise
                yield relay.Error(error.diag.message_primary)
                if connection.info.transaction_status != extensions.TRANSACTION_STATUS_IDLE:
                    cursor.execute("ROLLBACK")


parser = relay.parser(5432)
parser.add_argument("--connect", default="dbname=postgres", help="a connection string of libpq")
options = parser.parse_args()
extensions.set_wait_callback(wait)
# Each value stays the text that the server has sent.
extensions.string_types.clear()
relay.serve(send, [psycopg2.Error])
