"""A client that finds the primary with redis-py's support for Sentinel."""

import json
import sys

import redis
from redis.sentinel import MasterNotFoundError, Sentinel

timeouts = {"socket_timeout": 0.5, "socket_connect_timeout": 0.5}
sentinels = Sentinel([(name, 26379) for name in sys.argv[1].split(",")], **timeouts)
primary = sentinels.master_for("main", decode_responses=True)

for line in sys.stdin:
    operation = json.loads(line)
    try:
        if operation["f"] == "read":
            reply = {"outcome": "ok", "value": primary.get(operation["key"])}
        else:
            primary.set(operation["key"], operation["value"])
            reply = {"outcome": "ok"}
    except MasterNotFoundError:
        reply = {"outcome": "fail", "error": "no primary"}
    except redis.RedisError as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
