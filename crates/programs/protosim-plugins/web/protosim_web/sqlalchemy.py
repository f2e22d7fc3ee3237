"""Undoes the shortcuts of tests with SQLAlchemy: one transaction, one connection, or one session.

A real server gives each request a session and a connection of its own, and so must a fork.
"""

import gc
from contextlib import closing
from contextvars import Context, ContextVar

from . import channel, origin

# The sessions of the current request, by the identity of the test's session that each replaces.
own_sessions = ContextVar("own_sessions", default=None)

# The settings of a session that its constructor does not take in the same way in all versions.
SETTINGS = ("_Session__binds", "_query_cls", "autocommit", "future")

# A pool that is freed closes its connections, and the only one to a database in memory is among them.
retired_pools = []

shared_sessions = []
uses_asynchronous_driver = False


def patch(_):
    from sqlalchemy.engine import Connection, Engine

    connect = Engine.raw_connection

    def connect_and_note_driver(engine, *arguments, **options):
        global uses_asynchronous_driver
        uses_asynchronous_driver |= getattr(engine.dialect, "is_async", False)
        return connect(engine, *arguments, **options)

    Engine.raw_connection = connect_and_note_driver
    origin.note_before(Connection, "_execute_context")
    origin.note_before(Connection, "_commit_impl")
    channel.preparations.insert(0, prepare)


def prepare():
    from sqlalchemy.engine import Connection, Engine
    from sqlalchemy.orm import Session, SessionTransaction
    from sqlalchemy.pool import NullPool

    # `isinstance` would evaluate lazy proxies.
    kinds = (Connection, Engine, Session)
    found = [each for each in gc.get_objects() if issubclass(type(each), kinds)]
    for session in (each for each in found if isinstance(each, Session)):
        if session.is_active and session.in_transaction():
            session.flush()
        if not session.dirty:
            shared_sessions.append(session)
        session.__class__ = replaceable(type(session))

    connections = [each for each in found if isinstance(each, Connection) and not each.closed]
    for connection in connections:
        if connection.in_transaction() and not connection.invalidated:
            connection.connection.commit()

    for engine in (each for each in found if isinstance(each, Engine)):
        pool = vars(engine).get("pool")
        # A proxy of an engine has no pool of its own.
        if pool is None:
            continue
        retired_pools.append(pool)
        if not hasattr(pool, "checkedout"):
            engine.pool = NullPool(pool._creator, dialect=pool._dialect, _dispatch=pool.dispatch)
        elif engine.name == "sqlite":
            # Its size may be what keeps writers apart. Only new connections can be held.
            engine.pool = pool.recreate()

    execute = Connection._execute_context

    def execute_unless_shared(connection, *arguments, **options):
        if any(connection is other for other in connections):
            channel.send("problem", reason="requests that use the connection of their test")
        return execute(connection, *arguments, **options)

    Connection._execute_context = execute_unless_shared

    connect = SessionTransaction._connection_for_bind

    def connect_anew(transaction, bind, *arguments, **options):
        is_of_test = any(bind is connection for connection in connections)
        return connect(transaction, bind.engine if is_of_test else bind, *arguments, **options)

    SessionTransaction._connection_for_bind = connect_anew


def replaceable(cls):
    """A subclass whose instances stand for another session in each request."""

    def actual(shared):
        sessions = own_sessions.get()
        if sessions is None:
            return None
        if id(shared) not in sessions:
            sessions[id(shared)] = empty_copy(cls, object.__getattribute__(shared, "__dict__"))
        return sessions[id(shared)]

    class Replaceable(cls):
        def __getattribute__(self, name):
            own = actual(self)
            return super().__getattribute__(name) if own is None else getattr(own, name)

        def __setattr__(self, name, value):
            own = actual(self)
            object.__setattr__(self if own is None else own, name, value)

    return Replaceable


def empty_copy(cls, state):
    from sqlalchemy.orm import Session

    session = cls.__new__(cls)
    # The listeners of the test's session maintain its savepoints.
    vars(session).update((name, value) for name, value in state.items() if name != "dispatch")
    options = {name: state[name] for name in ("bind", "autoflush", "expire_on_commit")}
    Session.__init__(session, **options)
    vars(session).update((name, state[name]) for name in SETTINGS if name in state)
    return session


def begin_request():
    own_sessions.set({})


def end_request(has_succeeded):
    """The test has replaced the code that would end the session of a request."""
    # Outside of any request, these are the sessions of the test again.
    if Context().run(lambda: any(session.dirty for session in shared_sessions)):
        channel.send("problem", reason="requests that change an object of their test, such as its user")
    for session in own_sessions.get().values():
        if has_succeeded:
            session.commit()
        else:
            session.rollback()


def close_sessions(has_succeeded):
    """A background task may have used the sessions after the response."""
    for session in own_sessions.get().values():
        with closing(session):
            if has_succeeded:
                session.commit()
