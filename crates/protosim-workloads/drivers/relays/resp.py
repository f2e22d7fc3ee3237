"""Sends commands to Redis, or to a server with its protocol. A whole batch is one pipeline.

` ; ` separates the commands of a transaction. `READ KEY...` returns keys of any type as a tree.
"""

import socket

import relay

READS = {
    "string": {"value": "GET {}"},
    "list": {"items": "LRANGE {} 0 -1"},
    "set": {"members": "SMEMBERS {}"},
    "zset": {"members": "ZRANGE {} 0 -1 WITHSCORES"},
    "hash": {"fields": "HGETALL {}"},
    "stream": {"info": "XINFO STREAM {} FULL COUNT 0"},
    "array": {"items": "ARSCAN {} 0 1000000", "next": "ARNEXT {}", "length": "ARLEN {}"},
}

# A server with these errors may answer later.
BUSY = ("LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN")


class Connection:
    def __init__(self, server):
        self.socket = socket.create_connection((server, options.port), options.timeout)
        self.input = self.socket.makefile("rb")

    def reply(self):
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise OSError("the connection is closed")
        kind, rest = line[0], line[1:-2]
        if kind in b"$=":
            data = self.input.read(int(rest) + 2)
            if len(data) < int(rest) + 2:
                raise OSError("the connection is closed")
            return data[:-2].decode("latin1")
        if kind in b":":
            return int(rest)
        if kind in b"*~":
            items = [self.reply() for _ in range(int(rest))]
            return sorted(items, key=str) if kind in b"~" else items
        if kind in b"%":
            return {str(self.reply()): self.reply() for _ in range(int(rest))}
        text = rest.decode("latin1")
        if kind in b"-" and text.startswith(BUSY):
            raise OSError(text)
        return relay.Error(text) if kind in b"-" else text if rest else None

    def pipeline(self, commands):
        """Yields the last reply of each command."""
        self.socket.sendall("\r\n".join([*commands, ""]).replace(" ; ", "\r\n").encode())
        for command in commands:
            for _ in range(command.count(" ; ")):
                self.reply()
            yield self.reply()

    def fill(self, questions):
        """Each question is a dictionary, one of its keys, and the command for its value."""
        for (tree, name, _), reply in zip(questions, self.pipeline([it[2] for it in questions])):
            tree[name] = reply

    def read(self, commands):
        """The tree of each `READ`: its keys by their type."""
        trees, questions, hashes = [{} for _ in commands], [], []
        keys = [(tree, key) for tree, it in zip(trees, commands) for key in it.split()[1:]]
        for (tree, key), kind in zip(keys, self.pipeline([f"TYPE {key}" for _, key in keys])):
            if kind != "none":
                own = tree.setdefault(kind, {}).setdefault(key, {})
                reads = {**READS.get(kind, {"dump": "DUMP {}"}), "expires": "PEXPIRETIME {}"}
                questions += [(own, name, it.format(key)) for name, it in reads.items()]
                hashes += [(own, key)] * (kind == "hash")
        self.fill(questions)
        self.fill([(own.setdefault("deadlines", {}), field, f'HPEXPIRETIME {key} FIELDS 1 "{field}"')
                   for own, key in hashes for field in own["fields"]])
        return trees


def send(server, commands):
    connection = Connection(server)
    with connection.socket, connection.input:
        next(connection.pipeline(["HELLO 3"]))
        reads = [it for it in commands if it.startswith("READ ")]
        trees = iter(connection.read(reads) if reads else [])
        replies = connection.pipeline([it for it in commands if not it.startswith("READ ")])
        for command in commands:
            yield next(trees if command.startswith("READ ") else replies)


options = relay.parser(6379).parse_args()
relay.serve(send, is_pipelined=True)
