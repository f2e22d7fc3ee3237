"""A client for etcd. It uses the JSON gateway that each member has."""

import contextlib
import json
import socket
from http.client import HTTPException

import driver
import etcd_connection
from etcd_connection import encode, revision


def decode(text):
    """A key, or a value without its padding."""
    return etcd_connection.decode(text).rstrip(" ")


def prefix(text):
    return {"key": encode(text), "range_end": encode(text + "~")}


class Etcd(driver.Client):
    errors = (OSError, ValueError, HTTPException)
    connections = {}

    def tell(self, command):
        if len(self.options.servers) > 1:
            command = f"--endpoints {self.server}:{self.options.port} {command}"
        self.say(f"etcdctl {command}")

    def connect(self):
        try:
            return etcd_connection.Connection(self.server, self.options)
        except OSError as error:
            raise driver.Refused(error) from error

    def post(self, path, **body):
        # The connection is only put back after a complete answer.
        connection = self.connections.pop(self.server, None) or self.connect()
        _, data = connection.post(path, body)
        answer = json.loads(data)
        self.connections[self.server] = connection
        if "header" not in answer and "message" in answer:
            raise OSError(answer["message"])
        return answer

    def range(self, **keys):
        return self.post("kv/range", serializable=self.options.reads == "serializable", **keys)

    def put(self, key, value):
        return {"key": encode(key), "value": encode(self.padded(value))}

    def update(self, keys, change):
        """Replaces the values of keys by those that `change` leaves, unless they have changed."""
        self.tell(f"txn  # get {' '.join(keys)}")
        reads = [{"request_range": {"key": encode(key)}} for key in keys]
        try:
            answers = self.post("kv/txn", success=reads)["responses"]
        except self.errors as error:
            # Nothing has been written yet.
            raise driver.Refused(error) from error

        found = [answer["response_range"].get("kvs", [{}])[0] for answer in answers]
        old = {key: decode(pair.get("value", "")) for key, pair in zip(keys, found)}
        new = dict(old)
        result = change(new)
        changed = [key for key in keys if new[key] != old[key]]
        if not changed:
            return result

        puts = [{"request_put": self.put(key, new[key])} for key in changed]
        same = [{"key": encode(key), "target": "MOD", "mod_revision": pair.get("mod_revision", 0)}
                for key, pair in zip(keys, found)]
        changes = ", ".join(f"put {key} '{new[key]}'" for key in changed)
        self.tell(f"txn  # unless they have changed: {changes}")
        if not self.post("kv/txn", compare=same, success=puts).get("succeeded"):
            raise driver.Refused("another transaction came first")
        return result

    def provided(self, words, comparison, **request):
        """Makes a request if a comparison holds, and returns whether it did."""
        self.tell(f"txn  # {words}")
        return self.post("kv/txn", compare=[comparison], success=[request]).get("succeeded", False)

    def command(self, name):
        """The names are those of etcdctl."""
        if name == "compaction":
            latest = revision(self.range(key=encode("k0")))
            self.tell(f"compaction {latest}")
            self.post("kv/compaction", revision=latest)
        elif name == "defrag":
            self.tell("defrag")
            self.post("maintenance/defragment")
        elif name == "move-leader":
            member = self.random().choice(self.post("cluster/member/list")["members"])
            self.tell(f"move-leader {int(member['ID']):x}")
            self.post("maintenance/transfer-leadership", targetID=member["ID"])
        else:
            raise SystemExit(f"no command `{name}`: use compaction, defrag or move-leader")

    def register_read(self, key):
        self.tell(f"get {key}" + " --consistency s" * (self.options.reads == "serializable"))
        pairs = self.range(key=encode(key)).get("kvs")
        return pairs and decode(pairs[0]["value"])

    def register_write(self, key, value):
        self.tell(f"put {key} {value}")
        return revision(self.post("kv/put", **self.put(key, value)))

    def register_cas(self, key, values):
        old, new = (self.put(key, value) for value in values)
        words = f"if {key} is {values[0]}: put {key} {values[1]}"
        return self.provided(words, {"target": "VALUE", **old}, request_put=new)

    def set_read(self):
        self.tell("get --prefix set/")
        return [decode(pair["value"]) for pair in self.range(**prefix("set/")).get("kvs", [])]

    def set_add(self, value):
        self.register_write(f"set/{value}", value)

    def counter_read(self):
        return self.register_read("counter") or 0

    def counter_add(self, value):
        def change(values):
            values["counter"] = int(values["counter"] or 0) + value

        self.update(["counter"], change)

    def lock_acquire(self, holder):
        is_free = {"key": encode("lock"), "target": "CREATE", "create_revision": 0}
        words = f"if lock is absent: put lock {holder}"
        return self.provided(words, is_free, request_put=self.put("lock", holder))

    def lock_release(self, holder):
        is_held = {"target": "VALUE", **self.put("lock", holder)}
        words = f"if lock is {holder}: del lock"
        return self.provided(words, is_held, request_delete_range={"key": encode("lock")})

    def list_append_txn(self, accesses):
        def change(lists):
            results = []
            for f, key, value in accesses:
                if f == "append":
                    lists[key] += f" {value}"
                results.append([f, key, lists[key].split() if f == "r" else value])
            return results

        return self.update(sorted({key for _, key, _ in accesses}), change)

    watch_write = register_write

    def watch_delete(self, key):
        self.tell(f"del {key}")
        answer = self.post("kv/deleterange", key=encode(key))
        return revision(answer) if "deleted" in answer else None

    def watch_watch(self, count):
        latest = revision(self.range(key=encode("k0")))
        first = max(1, latest - count + 1)
        events = []
        self.tell(f"watch --prefix k --rev {first}")
        connection = self.connect()
        with contextlib.closing(connection), connection.watch(prefix("k"), first) as response:
            # Revision 1 is the empty store, and has no event.
            while latest > (events[-1][0] if events else 1):
                try:
                    result = json.loads(response.readline()).get("result", {})
                except socket.timeout:
                    break
                if "canceled" in result:
                    raise driver.Refused(f"compacted at {result.get('compact_revision')}")
                for pair in (event["kv"] for event in result.get("events", [])):
                    value = decode(pair["value"]) if "value" in pair else None
                    events.append([int(pair["mod_revision"]), decode(pair["key"]), value])
        return {"from": first, "events": events}


parser = driver.parser(etcd_connection.PORT)
parser.add_argument("--reads", choices=["linearizable", "serializable"], default="linearizable")
Etcd(parser.parse_args()).serve()
