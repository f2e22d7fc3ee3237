"""Sends commands such as `kv/put {"key": "a", "value": "1"}` to the JSON gateway of etcd.

Keys and values are plain text, a lease may have any name, and a negative `revision` counts from
the latest one. `watch {}` compares the data with what a watch has seen. That watch stays open
between two of these commands, whatever happens to its member.
"""

import contextlib
import json
import zlib
from http.client import HTTPException

import common
import etcd_connection
import relay
from etcd_connection import Connection

# The fields that hold Base64, and those that hold the number of a lease.
BYTES = ("key", "value", "range_end")
LEASES = ("ID", "lease")

# The range of all keys.
ALL = {"key": "\0", "range_end": "\0"}


def encoded(tree, name=None):
    """A request as the gateway expects it. `name` is the field that holds `tree`."""
    if type(tree) is dict:
        return {name: encoded(item, name) for name, item in tree.items()}
    if type(tree) is list:
        return [encoded(item, name) for item in tree]
    if name in LEASES and type(tree) is str:
        return zlib.crc32(tree.encode())
    return etcd_connection.encode(tree) if name in BYTES else tree


def decoded(tree, name=None):
    """Without the headers, which describe the member."""
    if type(tree) is dict:
        return {name: decoded(item, name) for name, item in tree.items() if name != "header"}
    if type(tree) is list:
        items = [decoded(item, name) for item in tree]
        return sorted(items, key=str) if name in ("keys", "leases") else items
    return etcd_connection.decode(tree) if name in (*BYTES, "keys") else tree


def post(connection, path, body):
    status, data = connection.post(path, encoded(body))
    answer = relay.decoded(data)
    if status < 400:
        return answer
    error = f"{status} {answer if type(answer) is str else json.dumps(answer)}"
    # After a server error such as a timeout, the request may still be committed.
    if status >= 500:
        raise OSError(error)
    return common.ErrorReply(common.first_line(error))


def listing(connection, serializable=False):
    """The latest revision, and all pairs by their keys."""
    answer = post(connection, "kv/range", {**ALL, "serializable": serializable})
    if type(answer) is common.ErrorReply:
        raise OSError(answer)
    return etcd_connection.revision(answer), {pair["key"]: pair for pair in answer.get("kvs", [])}


class Mirror:
    """The data of a member, as the events of a watch describe it."""

    def __init__(self, server, connection):
        self.server = server
        # Any revision will do, so the member needs no quorum.
        self.revision, self.pairs = listing(connection, serializable=True)
        self.subscribe()

    def subscribe(self):
        self.events = Connection(self.server, options).watch(encoded(ALL), self.revision + 1)

    def follow(self, revision):
        """Returns false if a compaction has overtaken it."""
        while self.revision < revision:
            result = json.loads(self.events.readline())["result"]
            if "canceled" in result:
                return False
            for event in result.get("events", []):
                pair = event["kv"]
                self.revision = int(pair["mod_revision"])
                self.pairs[pair["key"]] = pair
                if event.get("type") == "DELETE":
                    del self.pairs[pair["key"]]
        return True

    def check(self, connection):
        """Returns whether the watch goes on. It gets one more chance if its connection is broken."""
        revision, pairs = listing(connection)
        try:
            is_alive = self.follow(revision)
        except (OSError, HTTPException, ValueError, KeyError):
            self.subscribe()
            is_alive = self.follow(revision)
        wrong = [key for key in {**pairs, **self.pairs} if pairs.get(key) != self.pairs.get(key)]
        if is_alive and self.revision == revision and wrong:
            seen = decoded(self.pairs.get(wrong[0]))
            held = decoded(pairs.get(wrong[0]))
            message = f"at revision {revision}, a watch of {self.server} has {seen}, not {held}"
            print(json.dumps({"violation": "watch-sees-all", "message": message}), flush=True)
        return is_alive


mirrors = {}


def send(server, commands):
    with contextlib.closing(Connection(server, options)) as connection:
        for name in options.watch:
            if name not in mirrors:
                # A member that is away must not keep the commands from the others.
                with contextlib.suppress(OSError, HTTPException):
                    with contextlib.closing(Connection(name, options)) as own:
                        mirrors[name] = Mirror(name, own)
        for command in commands:
            path, _, body = command.partition(" ")
            body = json.loads(body or "{}")
            if path == "watch":
                if server not in mirrors or not mirrors[server].check(connection):
                    mirrors[server] = Mirror(server, connection)
                yield None
                continue
            if body.get("revision", 0) < 0:
                latest = post(connection, "kv/range", {"key": "-"})["header"]["revision"]
                body["revision"] = max(1, int(latest) + 1 + body["revision"])
            reply = post(connection, path, body)
            yield reply if type(reply) is common.ErrorReply else decoded(reply)


parser = common.parser(etcd_connection.PORT)
parser.add_argument("--watch", type=common.names, default=[],
                    help="the members on which a watch begins before the first command")
options = parser.parse_args()
relay.serve(send, [HTTPException, json.JSONDecodeError, KeyError])
