"""`add` publishes to a stream, and `read` gets all of its messages.

With the arguments `create SERVER REPLICAS`, it creates the stream.
"""

import base64
import json
import socket
import sys
import uuid

NO_SUCH_MESSAGE = 10037
connections = {}


def request(server, subject, body=""):
    if server not in connections:
        connections[server] = socket.create_connection((server, 4222), timeout=1).makefile("rwb")
        connections[server].write(b'CONNECT {"verbose":false}\r\n')
    # A late reply must not count for the next request.
    stream, inbox = connections[server], uuid.uuid4().hex[:8]
    stream.write(f"SUB {inbox} {inbox}\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n".encode())
    stream.flush()
    while not (line := stream.readline()).startswith(f"MSG {inbox}".encode()):
        if not line:
            raise OSError("the connection has ended")
        if line.startswith(b"PING"):
            stream.write(b"PONG\r\n")
    reply = json.loads(stream.readline())
    if "error" in reply and reply["error"]["err_code"] != NO_SUCH_MESSAGE:
        raise OSError(reply["error"]["description"])
    return reply


def perform(f, server, value=None, **_):
    # A read publishes too, which orders it after all earlier writes.
    last = request(server, "elements", json.dumps(value))["seq"]
    if f == "add":
        return last
    get = "$JS.API.STREAM.MSG.GET.set"
    replies = [request(server, get, f'{{"seq":{n}}}') for n in range(1, last)]
    values = [base64.b64decode(it["message"]["data"]) for it in replies if "message" in it]
    return [int(it) for it in values if it != b"null"]


if sys.argv[1:2] == ["create"]:
    settings = {"name": "set", "subjects": ["elements"], "num_replicas": int(sys.argv[3])}
    request(sys.argv[2], "$JS.API.STREAM.CREATE.set", json.dumps(settings))
    sys.exit()

for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (OSError, KeyError, ValueError) as error:
        connections.clear()
        reply = {"outcome": "unknown", "error": repr(error)}
    print(json.dumps(reply), flush=True)
