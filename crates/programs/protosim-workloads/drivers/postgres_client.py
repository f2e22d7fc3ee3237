"""A client for PostgreSQL, and for each server that speaks its protocol."""

import contextlib

import psycopg2

import common
import driver
import postgres_connection
import sql

SERIALIZATION_FAILURE = "40001"
DEADLOCK_DETECTED = "40P01"

LEVELS = {
    None: "READ COMMITTED",
    "read-uncommitted": "READ UNCOMMITTED",
    "read-committed": "READ COMMITTED",
    "repeatable-read": "REPEATABLE READ",
    "snapshot-isolation": "REPEATABLE READ",
}


class Postgres(sql.Sql):
    errors = (OSError, psycopg2.Error)
    connections = {}

    def run(self, statement):
        if self.server not in self.connections:
            connection = postgres_connection.Connection(self.server, self.options)
            self.connections[self.server] = connection
        return self.connections[self.server].execute(statement)

    def create_table(self):
        """Any of the servers may have been elected as the primary."""
        refusals = []
        for server in self.options.servers:
            self.server = server
            try:
                return self.run(sql.SCHEMA)
            except psycopg2.Error as error:
                refusals.append(f"{self.server}: {common.first_line(error)}")
        raise SystemExit("\n".join(refusals))

    def begin(self):
        return f"BEGIN ISOLATION LEVEL {LEVELS.get(self.options.isolation, 'SERIALIZABLE')}"

    def padding(self):
        return f"repeat('x', {self.size})"

    def abandon(self, error):
        connection = self.connections.get(self.server)
        if not connection:
            return
        # An error with a code comes from the server, so the connection may still work.
        if getattr(error, "pgcode", None):
            with contextlib.suppress(*self.errors):
                connection.roll_back()
                return
        self.connections.pop(self.server).close()

    def has_aborted(self, error):
        return getattr(error, "pgcode", None) in (SERIALIZATION_FAILURE, DEADLOCK_DETECTED)

    def command(self, statement):
        """Drops the cursor, which has no JSON form."""
        super().command(statement)


parser = driver.parser(postgres_connection.PORT)
postgres_connection.add_options(parser)
parser.add_argument("--setup", action="store_true", help="only create the table")
client = Postgres(parser.parse_args())
if client.options.setup:
    client.create_table()
else:
    postgres_connection.set_timeout(client.options.timeout)
    # A new backend costs more than many transactions, so the snapshot has one for each client.
    for server in client.options.servers:
        client.server = server
        with contextlib.suppress(driver.Refused, *client.errors):
            client.register_read("k0")
    client.serve()
