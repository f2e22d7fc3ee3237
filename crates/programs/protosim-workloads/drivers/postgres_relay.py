"""Sends statements to PostgreSQL. Those of one command are a transaction."""

import contextlib

import psycopg2
from psycopg2 import extensions

import common
import postgres_connection
import relay

# The SQLSTATE classes of a broken connection and of a shutdown.
TRANSIENT_CLASSES = ("08", "57")


def is_transient(error):
    """Whether an error describes the server, such as a replica in recovery, and not the command."""
    if not error.pgcode:
        return True
    return error.pgcode.startswith(TRANSIENT_CLASSES) or "recovery" in str(error)


def send(server, commands):
    with contextlib.closing(postgres_connection.Connection(server, options)) as connection:
        for command in commands:
            try:
                cursor = connection.execute(command)
                yield cursor.fetchall() if cursor.description else cursor.statusmessage
            except psycopg2.Error as error:
                if is_transient(error):
                    raise
                yield common.ErrorReply(error.diag.message_primary)
                connection.roll_back()


parser = common.parser(postgres_connection.PORT)
postgres_connection.add_options(parser)
options = parser.parse_args()
postgres_connection.set_timeout(options.timeout)
# Each value stays the text that the server has sent.
extensions.string_types.clear()
relay.serve(send, [psycopg2.Error])
