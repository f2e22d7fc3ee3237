"""A client that finds the primary with redis-py's support for Sentinel.

Writes go to the primary that the library knows. Reads go to the one that most Sentinels name at
that moment, so that an old primary does not answer them. Only lost writes remain to be found.
"""

import json
import sys

import redis
from redis.sentinel import MasterNotFoundError, Sentinel

timeouts = {"socket_timeout": 0.3, "socket_connect_timeout": 0.3}
cluster = Sentinel([(name, 26379) for name in sys.argv[1].split(",")], **timeouts)
primary = cluster.master_for("main")
servers = {}


def agreed_primary():
    votes = []
    for sentinel in cluster.sentinels:
        try:
            address = sentinel.sentinel_get_master_addr_by_name("main")
        except redis.RedisError:
            continue
        if address in votes:
            return servers.setdefault(address, redis.Redis(*address, **timeouts))
        votes.append(address)
    raise MasterNotFoundError


for line in sys.stdin:
    operation = json.loads(line)
    try:
        if operation["f"] == "read":
            value = agreed_primary().get(operation["key"])
            reply = {"outcome": "ok", "value": value and value.decode()}
        else:
            primary.set(operation["key"], operation["value"])
            reply = {"outcome": "ok"}
    except MasterNotFoundError:
        reply = {"outcome": "fail", "error": "no primary"}
    except redis.RedisError as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
