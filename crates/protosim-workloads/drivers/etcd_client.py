"""A client for etcd. It uses the JSON gateway that each member has."""

import base64
import json
import socket
from http.client import HTTPException, HTTPResponse

import driver


def encode(text):
    return base64.b64encode(str(text).encode()).decode()


def decode(text):
    return base64.b64decode(text).decode(errors="replace").rstrip(" ")


def prefix(text):
    return {"key": encode(text), "range_end": encode(text + "~")}


def revision(answer):
    return int(answer["header"]["revision"])


class Etcd(driver.Client):
    errors = (OSError, ValueError, HTTPException)
    connections = {}

    def tell(self, command):
        endpoint = f" --endpoints {self.server}:{self.options.port}"
        self.say(f"etcdctl{endpoint * (len(self.options.servers) > 1)} {command}")

    def connect(self):
        try:
            return socket.create_connection((self.server, self.options.port), self.options.timeout)
        except OSError as error:
            raise driver.Refused(error) from error

    def begin(self, connection, path, body):
        body = json.dumps(body, separators=(",", ":"))
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: {self.server}\r\nContent-Length: {len(body)}"
        connection.sendall(f"{head}\r\n\r\n{body}".encode())
        response = HTTPResponse(connection)
        response.begin()
        return response

    def post(self, path, **body):
        connection = self.connections.pop(self.server, None) or self.connect()
        answer = json.load(self.begin(connection, path, body))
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
            raise driver.Refused(error) from error
        found = [answer["response_range"].get("kvs", [{}])[0] for answer in answers]
        old = {key: decode(pair.get("value", "")) for key, pair in zip(keys, found)}
        new = dict(old)
        result = change(new)
        puts = [{"request_put": self.put(key, new[key])} for key in keys if new[key] != old[key]]
        same = [{"key": encode(key), "target": "MOD", "mod_revision": pair.get("mod_revision", 0)}
                for key, pair in zip(keys, found)]
        if puts:
            changes = ", ".join(f"put {key} '{new[key]}'" for key in keys if new[key] != old[key])
            self.tell(f"txn  # unless they have changed: {changes}")
        if puts and not self.post("kv/txn", compare=same, success=puts).get("succeeded"):
            raise driver.Refused("another transaction came first")
        return result

    def provided(self, words, comparison, **request):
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
        self.update(["counter"], lambda it: it.update(counter=int(it["counter"] or 0) + value))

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
            for f, key, value in accesses:
                if f == "append":
                    lists[key] += f" {value}"
                yield [f, key, lists[key].split() if f == "r" else value]

        return self.update(sorted({key for _, key, _ in accesses}), lambda it: list(change(it)))

    watch_write = register_write

    def watch_delete(self, key):
        self.tell(f"del {key}")
        answer = self.post("kv/deleterange", key=encode(key))
        return revision(answer) if "deleted" in answer else None

    def watch_watch(self, count):
        latest = revision(self.range(key=encode("k0")))
        first, events = max(1, latest - count + 1), []
        self.tell(f"watch --prefix k --rev {first}")
        request = {"create_request": {"start_revision": first, **prefix("k")}}
        with self.connect() as connection, self.begin(connection, "watch", request) as response:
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


parser = driver.parser(2379)
parser.add_argument("--reads", choices=["linearizable", "serializable"], default="linearizable")
Etcd(parser.parse_args()).serve()
