"""Sends commands such as `kv/put {"key": "a", "value": "1"}` to the JSON gateway of etcd.

Keys and values are plain text, a lease may have any name, and a negative `revision` counts from
the latest one. `watch {}` compares the data with what a watch has seen. That watch stays open
between two of these commands, whatever happens to its member.
"""

import base64
import json
import zlib
from http.client import HTTPConnection, HTTPException

import relay
import rest

BYTES, LEASES = ("key", "value", "range_end"), ("ID", "lease")
ALL = {"key": "\0", "range_end": "\0"}


def encoded(tree, name=None):
    if type(tree) is dict:
        return {name: encoded(it, name) for name, it in tree.items()}
    if type(tree) is list:
        return [encoded(it, name) for it in tree]
    if name in LEASES and type(tree) is str:
        return zlib.crc32(tree.encode())
    return base64.b64encode(tree.encode()).decode() if name in BYTES else tree


def decoded(tree, name=None):
    """Without the headers, which describe the member."""
    if type(tree) is dict:
        return {name: decoded(it, name) for name, it in tree.items() if name != "header"}
    if type(tree) is list:
        items = [decoded(it, name) for it in tree]
        return sorted(items, key=str) if name in ("keys", "leases") else items
    return base64.b64decode(tree).decode("latin1") if name in (*BYTES, "keys") else tree


def post(connection, path, body):
    reply = rest.request(connection, "POST", f"/v3/{path}", json.dumps(encoded(body)))
    if type(reply) is relay.Error and reply.startswith("5"):
        raise OSError(reply)
    return reply


def listing(connection):
    answer = post(connection, "kv/range", ALL)
    if type(answer) is relay.Error:
        raise OSError(answer)
    return int(answer["header"]["revision"]), {it["key"]: it for it in answer.get("kvs", [])}


class Mirror:
    """The data of a member, as the events of a watch describe it."""

    def __init__(self, server, connection):
        self.server, self.events = server, None
        self.revision, self.pairs = listing(connection)
        self.subscribe()

    def subscribe(self):
        connection = HTTPConnection(self.server, options.port, timeout=options.timeout)
        request = {"create_request": encoded({**ALL, "start_revision": self.revision + 1})}
        connection.request("POST", "/v3/watch", json.dumps(request))
        self.events = connection.getresponse()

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
            seen, held = (decoded(it.get(wrong[0])) for it in (self.pairs, pairs))
            message = f"at revision {revision}, a watch of {self.server} has {seen}, not {held}"
            print(json.dumps({"violation": "watch-sees-all", "message": message}), flush=True)
        return is_alive


mirrors = {}


def send(server, commands):
    with rest.connect(server, options) as connection:
        for name in options.watch:
            if name not in mirrors:
                with rest.connect(name, options) as own:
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
            yield reply if type(reply) is relay.Error else decoded(reply)


parser = relay.parser(2379)
parser.add_argument("--watch", type=lambda names: names.split(","), default=[],
                    help="the members on which a watch begins before the first command")
options = parser.parse_args()
relay.serve(send, [HTTPException, json.JSONDecodeError, KeyError])
