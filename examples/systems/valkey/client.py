"""A client for any server that speaks the protocol of Redis."""

import functools
import json
import sys

import redis


@functools.cache
def connect(server):
    return redis.Redis(server, socket_timeout=1, socket_connect_timeout=1, decode_responses=True)


for line in sys.stdin:
    operation = json.loads(line)
    server = connect(operation["server"])
    try:
        if operation["f"] == "read":
            reply = {"outcome": "ok", "value": server.get(operation["key"])}
        else:
            server.set(operation["key"], operation["value"])
            reply = {"outcome": "ok"}
    except redis.RedisError as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
