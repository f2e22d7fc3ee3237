"""Intercepts requests at the WSGI boundary. A server handles each in a thread of its own."""

from contextlib import ExitStack
from io import BytesIO
from threading import Thread
from urllib.parse import quote, unquote

from . import channel, sqlalchemy

# The headers whose variables have no prefix.
UNPREFIXED = ("CONTENT_TYPE", "CONTENT_LENGTH")


def intercept(environ, handle):
    """Reports a test's request, unless it is nested in another one. Returns whether it has.

    In a fork that must serve, it never returns. It then calls `handle(environ, afterwards)` for each
    request, which returns a status and a body. The `ExitStack` is closed after the response.
    """
    if channel.is_in_request or channel.is_serving:
        return False
    length = int(environ.get("CONTENT_LENGTH") or 0)
    body = environ["wsgi.input"].read(length) if length else b""
    environ["wsgi.input"] = BytesIO(body)

    target = quote(environ.get("PATH_INFO", "").encode("latin-1", "replace"), "/:@,;=+") or "/"
    if environ.get("QUERY_STRING"):
        target += "?" + quote(environ["QUERY_STRING"].encode("latin-1", "replace"), "%&=+/:@,;[]")
    variables = [(name, value) for name, value in environ.items() if is_header(name) and value]
    headers = [(header_name(name), as_text(value)) for name, value in variables]
    if channel.begin_request(environ["REQUEST_METHOD"], target, headers, body):
        channel.prepare()
        channel.serve(lambda *request: Thread(target=run, args=(handle, environ, *request)).start())
    return True


def is_header(variable):
    return variable.startswith("HTTP_") or variable in UNPREFIXED


def header_name(variable):
    return variable.replace("HTTP_", "", 1).replace("_", "-").title()


def as_text(value):
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)


def run(handle, template, call, method, target, headers, body):
    # Other objects in the template, such as Werkzeug's, belong to the test's own request.
    environ = {
        name: value
        for name, value in template.items()
        if not is_header(name) and (isinstance(value, str) or name.startswith("wsgi."))
    }
    for name, value in headers:
        variable = name.upper().replace("-", "_")
        environ[variable if variable in UNPREFIXED else f"HTTP_{variable}"] = value
    path, _, query = target.partition("?")
    environ.update(REQUEST_METHOD=method, PATH_INFO=unquote(path, "latin-1"), QUERY_STRING=query)
    environ.update({"wsgi.input": BytesIO(body), "wsgi.multithread": True})
    sqlalchemy.begin_request()
    status = 500
    with ExitStack() as afterwards:
        afterwards.callback(channel.send, "finished", call=call)
        afterwards.callback(lambda: sqlalchemy.close_sessions(status < 400))
        try:
            try:
                status, content = handle(environ, afterwards)
            finally:
                sqlalchemy.end_request(status < 400)
        except BaseException as error:
            status, content = 500, channel.describe(error)
        channel.respond(call, status, content)


def patch_application(cls, parameters):
    """Intercepts a class of applications. `parameters(app, environ)` lists those in the path."""
    original = cls.__call__

    def handle(app, environ, afterwards):
        statuses = []
        chunks = original(app, environ, lambda status, *_: statuses.append(int(status[:3])))
        if hasattr(chunks, "close"):
            afterwards.callback(chunks.close)
        content = b"".join(chunks)
        return statuses[-1], content

    def call(app, environ, start_response):
        if not intercept(environ, lambda *arguments: handle(app, *arguments)):
            return original(app, environ, start_response)
        statuses = [500]

        def note_status(status, *rest):
            statuses.append(int(status[:3]))
            return start_response(status, *rest)

        try:
            return original(app, environ, note_status)
        finally:
            channel.end_request(statuses[-1], parameters(app, environ))

    cls.__call__ = call
