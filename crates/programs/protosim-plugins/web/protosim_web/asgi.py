"""Intercepts requests at the ASGI boundary. A server handles each in a task on the test's loop."""

import asyncio
import sys
from contextvars import Context
from threading import Thread
from urllib.parse import quote, unquote

from . import channel, sqlalchemy


def patch_starlette(module):
    patch(module.Starlette)


def patch_fastapi(module):
    patch(module.FastAPI)


def patch(cls):
    original = cls.__call__

    async def call(app, scope, receive, send):
        if scope["type"] != "http" or channel.is_in_request or channel.is_serving:
            return await original(app, scope, receive, send)
        body = await read_body(receive)
        target = quote(scope["path"], "/:@,;=+")
        if scope.get("query_string"):
            target += "?" + scope["query_string"].decode("latin-1")
        headers = [(key.decode("latin-1"), value.decode("latin-1")) for key, value in scope["headers"]]
        if channel.begin_request(scope["method"], target, headers, body):
            await serve(lambda *arguments: original(app, *arguments), scope)
        statuses = [500]

        async def note_status(message):
            if message["type"] == "http.response.start":
                statuses.append(message["status"])
            await send(message)

        try:
            await original(app, scope, replaying(body, receive), note_status)
        finally:
            channel.end_request(statuses[-1], scope.get("path_params", {}).values())

    cls.__call__ = call


async def read_body(receive):
    body = b""
    while True:
        message = await receive()
        body += message.get("body", b"")
        if not message.get("more_body"):
            return body


def replaying(body, later):
    """A `receive` that returns this body first."""
    unread = [{"type": "http.request", "body": body}]

    async def receive():
        return unread.pop() if unread else await later()

    return receive


async def call_blocking(function, *arguments):
    """Calls code that uses SQLAlchemy, without blocking the loop."""
    if sqlalchemy.uses_asynchronous_driver:
        await sys.modules["sqlalchemy.util"].greenlet_spawn(function, *arguments)
    else:
        await asyncio.to_thread(function, *arguments)


async def serve(app, template):
    await call_blocking(channel.prepare)
    loop = asyncio.get_running_loop()
    # The loop has only weak references to its tasks.
    tasks = []

    def start(*request):
        task = run(app, template, *request)
        loop.call_soon_threadsafe(lambda: tasks.append(loop.create_task(task)), context=Context())

    Thread(target=channel.serve, args=(start,)).start()
    await loop.create_future()


async def run(app, template, call, method, target, headers, body):
    path, _, query = target.partition("?")
    scope = {
        **template,
        "method": method,
        "path": unquote(path),
        "raw_path": path.encode(),
        "query_string": query.encode("latin-1"),
        "headers": [(key.lower().encode(), value.encode("latin-1")) for key, value in headers],
        "state": dict(template.get("state", {})),
    }
    status, content, has_responded = 500, b"", False

    async def respond():
        nonlocal status, content, has_responded
        has_responded = True
        try:
            await call_blocking(sqlalchemy.end_request, status < 400)
        except Exception as error:
            status, content = 500, channel.describe(error)
        channel.respond(call, status, content)

    async def send(message):
        nonlocal status, content
        status = message.get("status", status)
        content += message.get("body", b"")
        # Background tasks run after this. After a 500, the exception is yet to come.
        if message["type"] == "http.response.body" and not message.get("more_body") and status != 500:
            await respond()

    sqlalchemy.begin_request()
    try:
        await app(scope, replaying(body, asyncio.get_running_loop().create_future), send)
    except BaseException as error:
        if status == 500:
            content = channel.describe(error)
    if not has_responded:
        await respond()
    try:
        await call_blocking(sqlalchemy.close_sessions, status < 400)
    finally:
        channel.send("finished", call=call)
