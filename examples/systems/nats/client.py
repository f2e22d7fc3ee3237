"""`add` publishes to a stream, and `read` gets all of its messages. `create` makes the stream."""

import base64
import json
import socket
import sys

INBOX = f"inbox.{socket.gethostname()}"
stream = None


def request(subject, body=""):
    global stream
    if stream is None:
        stream = socket.create_connection(("nats", 4222), timeout=0.5).makefile("rwb")
        stream.write(b'CONNECT {"verbose":false}\r\nSUB %s 1\r\n' % INBOX.encode())
    stream.write(f"PUB {subject} {INBOX} {len(body)}\r\n{body}\r\n".encode())
    stream.flush()
    while not (line := stream.readline()).startswith(b"MSG"):
        if not line:
            raise OSError("the connection has ended")
        if line.startswith(b"PING"):
            stream.write(b"PONG\r\n")
    return json.loads(stream.readline())


def perform(f, value=None, **_):
    if f == "add":
        return request("elements", str(value))["seq"]
    last = request("$JS.API.STREAM.INFO.set")["state"]["last_seq"]
    answers = [request("$JS.API.STREAM.MSG.GET.set", f'{{"seq":{n + 1}}}') for n in range(last)]
    return [int(base64.b64decode(it["message"]["data"])) for it in answers if "message" in it]


if sys.argv[1:] == ["create"]:
    settings = {"name": "set", "subjects": ["elements"], "storage": "file"}
    sys.exit(request("$JS.API.STREAM.CREATE.set", json.dumps(settings)).get("error"))

for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (OSError, KeyError, ValueError) as error:
        stream, reply = None, {"outcome": "unknown", "error": repr(error)}
    print(json.dumps(reply), flush=True)
