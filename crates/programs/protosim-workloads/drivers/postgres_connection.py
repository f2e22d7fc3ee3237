"""A connection to PostgreSQL, or to any server that speaks its protocol."""

import select

import psycopg2
from psycopg2 import extensions

PORT = 5432


def add_options(parser):
    parser.add_argument("--connect", default="dbname=postgres", help="a libpq connection string")


def set_timeout(seconds):
    """Limits each wait of all connections. libpq itself has no timeout for a statement."""

    def wait(connection):
        while (state := connection.poll()) != extensions.POLL_OK:
            if state == extensions.POLL_READ:
                ready = select.select([connection], [], [], seconds)
            else:
                ready = select.select([], [connection], [], seconds)
            if not any(ready):
                raise TimeoutError("timed out")

    extensions.set_wait_callback(wait)


class Connection:
    def __init__(self, server, options):
        self.session = psycopg2.connect(options.connect, host=server, port=options.port)
        # Otherwise the library would send a `BEGIN` of its own.
        self.session.autocommit = True
        self.cursor = self.session.cursor()

    def execute(self, statement):
        """Returns a cursor with the result."""
        self.cursor.execute(statement)
        return self.cursor

    def roll_back(self):
        """Ends the transaction that an error has left open, if there is one."""
        if self.session.info.transaction_status != extensions.TRANSACTION_STATUS_IDLE:
            self.execute("ROLLBACK")

    def close(self):
        self.session.close()
