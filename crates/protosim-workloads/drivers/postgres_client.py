"""A client for PostgreSQL, and for each server that speaks its protocol."""

import contextlib
import select

import psycopg2
from psycopg2 import extensions

import driver
import sql

LEVELS = {
    None: "READ COMMITTED",
    "read-uncommitted": "READ UNCOMMITTED",
    "read-committed": "READ COMMITTED",
    "repeatable-read": "REPEATABLE READ",
    "snapshot-isolation": "REPEATABLE READ",
}


class Postgres(sql.Sql):
    errors = (OSError, psycopg2.Error)
    cursors = {}

    def wait(self, connection):
        """libpq itself has no timeout for a statement."""
        while (state := connection.poll()) != extensions.POLL_OK:
            lists = ([connection], []) if state == extensions.POLL_READ else ([], [connection])
            if not any(select.select(*lists, [], self.options.timeout)):
                raise TimeoutError("timed out")

    def run(self, statement):
        if self.server not in self.cursors:
            connection = psycopg2.connect(self.options.connect, host=self.server,
                                          port=self.options.port)
            connection.autocommit = True
            self.cursors[self.server] = connection.cursor()
        self.cursors[self.server].execute(statement)
        return self.cursors[self.server]

    def create_table(self):
        """Any of the servers may have been elected as the primary."""
        refusals = []
        for self.server in self.options.servers:
            try:
                return self.run(sql.SCHEMA)
            except psycopg2.Error as error:
                refusals.append(f"{self.server}: {driver.first_line(error)}")
        raise SystemExit("\n".join(refusals))

    def begin(self):
        return f"BEGIN ISOLATION LEVEL {LEVELS.get(self.options.isolation, 'SERIALIZABLE')}"

    def padding(self):
        return f"repeat('x', {self.size})"

    def abandon(self, error):
        if getattr(error, "pgcode", None):
            with contextlib.suppress(*self.errors):
                self.run("ROLLBACK")
                return
        if cursor := self.cursors.pop(self.server, None):
            cursor.connection.close()

    def has_aborted(self, error):
        return getattr(error, "pgcode", None) in ("40001", "40P01")

    def command(self, statement):
        super().command(statement)


parser = driver.parser(5432)
parser.add_argument("--connect", default="dbname=postgres", help="a connection string of libpq")
parser.add_argument("--setup", action="store_true", help="only create the table")
client = Postgres(parser.parse_args())
if client.options.setup:
    client.create_table()
else:
    extensions.set_wait_callback(client.wait)
    # A new backend costs more than many transactions, so the snapshot has one for each client.
    for client.server in client.options.servers:
        with contextlib.suppress(driver.Refused, *client.errors):
            client.register_read("k0")
    client.serve()
