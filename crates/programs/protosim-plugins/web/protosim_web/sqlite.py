"""Reports the statements of SQLite, and moves a database from memory to a file for a server."""

import weakref
from functools import lru_cache
from itertools import count
from os import getpid

from . import channel, origin

# The parameters of `sqlite3.connect` after the first.
OPTIONS = (
    "timeout",
    "detect_types",
    "isolation_level",
    "check_same_thread",
    "factory",
    "cached_statements",
    "uri",
)

MAX_SQL = 20_000

numbers = count(1)
statements = count(1)

# The open connections to databases in memory.
in_memory = weakref.WeakSet()

# For each name of a database in memory, the file that has taken its place.
copies = {}

# A test may have set these only once, on its only connection.
PRAGMAS = ("foreign_keys", "recursive_triggers")

# For each name of a database in memory, the statements that set them on a new connection.
settings = {}


def patch(module):
    connect = module.connect

    def connect_and_watch(database, *arguments, **options):
        options.update(zip(OPTIONS, arguments))
        factory = options.get("factory", module.Connection)
        if not isinstance(factory, type):
            return connect(database, **options)
        # A server commits the connections of the test, whichever thread has opened them.
        options.update(check_same_thread=False, factory=watched(factory, channel.is_serving))
        connection = connect(copies.get(str(database), database), **options)
        for statement in settings.get(str(database), []):
            plain_cursor(connection).execute(statement)
        watch(connection, str(database))
        return connection

    module.connect = connect_and_watch
    channel.preparations.append(lambda: copy_to_files(connect))


class State:
    """What the callback of a connection needs. A reference to that would keep it open."""

    def __init__(self, name, file):
        self.number = next(numbers)
        self.name = name
        is_shared = "cache=shared" in name
        identity = "".join(filter(str.isalnum, name)) if is_shared else f"{getpid()}-{self.number}"
        self.file = file or f"/tmp/memory-{identity}.sqlite3"
        self.is_of_server = channel.is_serving
        self.last_used = 0
        self.last_sql = None

    def on_statement(self, sql):
        self.last_used = next(statements)
        # SQLite reports its own statements as comments, and repeats one for each trigger.
        if sql.startswith("--") or sql == self.last_sql:
            return
        self.last_sql = sql
        if self.is_of_server:
            origin.note()
            channel.await_turn(self.number, file=self.file, sql=sql[:MAX_SQL])
        elif channel.is_in_request:
            channel.send("statement", connection=self.number, file=self.file, sql=sql[:MAX_SQL])


def plain_cursor(connection):
    import sqlite3

    cursor = sqlite3.Cursor(connection)
    cursor.row_factory = None
    return cursor


def watch(connection, name):
    [(_, _, file), *_] = plain_cursor(connection).execute("PRAGMA database_list").fetchall()
    connection.protosim = State(name, file)
    connection.set_trace_callback(connection.protosim.on_statement)
    if not file:
        in_memory.add(connection)


@lru_cache(maxsize=None)
def watched(cls, is_of_server):
    """A subclass of connections that can have attributes. Those of a server report their errors."""
    if not is_of_server:
        return type(cls.__name__, (cls,), {})

    class Connection(reporting_errors(cls, ("commit", "execute", "executemany"))):
        def cursor(self, factory=None):
            import sqlite3

            factory = factory or sqlite3.Cursor
            return super().cursor(reporting_errors(factory, ("execute", "executemany")))

    return Connection


@lru_cache(maxsize=None)
def reporting_errors(cls, names):
    import sqlite3

    def wrap(method):
        def call(self, *arguments, **options):
            state = (self.connection if isinstance(self, sqlite3.Cursor) else self).protosim
            state.last_sql = None
            try:
                return method(self, *arguments, **options)
            except sqlite3.Error as error:
                channel.send("error", connection=state.number, message=str(error))
                raise

        return call

    return type(cls.__name__, (cls,), {name: wrap(getattr(cls, name)) for name in names})


def copy_to_files(connect):
    """Many databases may have had the name `:memory:`. The test's is the one that it has used last."""
    import sqlite3

    for connection in sorted(in_memory, key=lambda each: -each.protosim.last_used):
        name, file = connection.protosim.name, connection.protosim.file
        if name in copies:
            continue
        try:
            connection.commit()
        except sqlite3.ProgrammingError:
            continue  # It is closed.
        copy = connect(file)
        connection.backup(copy)
        # Readers and a writer do not block each other then, as with a database server.
        copy.execute("PRAGMA journal_mode = WAL")
        copy.close()
        copies[name] = file
        for pragma in PRAGMAS:
            [(value,)] = plain_cursor(connection).execute(f"PRAGMA {pragma}").fetchall()
            settings.setdefault(name, []).append(f"PRAGMA {pragma} = {value}")
