"""Django. Its test client has a handler of its own, which returns a response object."""

import sys
from copy import copy
from threading import local

from . import channel, origin, wsgi

# Carries the user of Django REST framework's `force_authenticate`, which is no part of a request.
USER_VARIABLE = "HTTP_FORCED_USER"

# The exception that has ended the request of this thread. Django's page for it says nothing.
failure = local()

# The users that a request has found in the database. If one is missing later, it has been deleted.
stored_users = set()


def patch_handler(module):
    wsgi.patch_application(module.WSGIHandler, parameters)


def patch_connection(module):
    origin.note_before(module.BaseDatabaseWrapper, "_commit")
    channel.preparations.insert(0, commit)


def patch_cursor(module):
    origin.note_before(module.CursorWrapper, "_execute")
    origin.note_before(module.CursorWrapper, "_executemany")


def patch_client(module):
    original = module.ClientHandler.__call__

    def call(handler, environ):
        user = name_of(getattr(handler, "_force_user", None))
        if user is not None:
            environ[USER_VARIABLE] = user
        is_reported = wsgi.intercept(environ, lambda other, _: handle(original, handler, other))
        environ.pop(USER_VARIABLE, None)
        if not is_reported:
            return original(handler, environ)
        status = 500
        try:
            response = original(handler, environ)
            status = response.status_code
            return response
        finally:
            channel.end_request(status, parameters(handler, environ))

    module.ClientHandler.__call__ = call


def parameters(_, environ):
    from django.urls import Resolver404, resolve

    try:
        match = resolve(environ["PATH_INFO"])
    # A project may have no default URLconf.
    except (Resolver404, AttributeError):
        return []
    return [*match.args, *match.kwargs.values()]


def commit():
    """Django still believes that the test is in its transaction, but that thread is done."""
    from django.core.signals import got_request_exception
    from django.db import connections

    got_request_exception.connect(note_exception)
    for wrapper in connections.all():
        if wrapper.connection is not None:
            wrapper.connection.commit()


def note_exception(**_):
    failure.error = sys.exc_info()[1]


def name_of(user):
    """`None` for anything but a model with a key."""
    is_stored = hasattr(user, "_meta") and user.pk is not None
    return f"{user._meta.label} {user.pk}" if is_stored else None


def fresh_user(name, user_of_test):
    """Real authentication also reads the user of each request from the database."""
    from django.apps import apps

    model, key = name.split(" ", 1)
    user = apps.get_model(model)._default_manager.filter(pk=key).first()
    if user is not None:
        stored_users.add(name)
    elif name not in stored_users and name == name_of(user_of_test):
        # The test has made it up, or has stored it in another database.
        return copy(user_of_test)
    return user


def handle(original, shared_handler, environ):
    from django.db import connections

    handler = copy(shared_handler)
    try:
        if USER_VARIABLE in environ:
            user_of_test = getattr(handler, "_force_user", None)
            handler._force_user = fresh_user(environ.pop(USER_VARIABLE), user_of_test)
        response = original(handler, environ)
    finally:
        connections.close_all()
    if hasattr(failure, "error"):
        return response.status_code, channel.describe(failure.error)
    return response.status_code, b"" if response.streaming else response.content
