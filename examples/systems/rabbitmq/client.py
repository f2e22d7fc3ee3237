"""`add` publishes to a stream, and `read` gets all of its messages.

With the arguments `create SERVER`, it creates the stream.
"""

import encodings.idna  # The first connection would import it, in each run.
import json
import signal
import sys

import pika

TIMEOUT_SECONDS = 4


def connect(server):
    channel = pika.BlockingConnection(pika.ConnectionParameters(server)).channel()
    channel.confirm_delivery()
    return channel


def read_until(channel, marker):
    channel.basic_qos(prefetch_count=1000)
    elements = set()
    for _, _, body in channel.consume("set", arguments={"x-stream-offset": "first"}):
        if body.decode() == marker:
            return sorted(elements)
        if body.isdigit():
            elements.add(int(body))
    raise OSError("the server has canceled the consumer")


def perform(f, server, id, value=None, **_):
    # A read publishes too, which orders it after all earlier writes.
    channel, body = connect(server), str(value) if f == "add" else f"read {id}"
    channel.basic_publish("", "set", body, mandatory=True)
    elements = read_until(channel, body) if f == "read" else None
    channel.connection.close()
    return elements


def time_out(*_):
    raise TimeoutError("no answer")


if sys.argv[1:2] == ["create"]:
    connect(sys.argv[2]).queue_declare("set", durable=True, arguments={"x-queue-type": "stream"})
    sys.exit()

# pika waits for a confirmation without a timeout.
signal.signal(signal.SIGALRM, time_out)
for line in sys.stdin:
    try:
        signal.alarm(TIMEOUT_SECONDS)
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except Exception as error:  # The errors of pika have no common base.
        reply = {"outcome": "unknown", "error": repr(error)}
    signal.alarm(0)
    print(json.dumps(reply), flush=True)
