"""Nodes of vsr-kv on this machine, and a proxy that loses a reply."""

import socket
import subprocess
import tempfile
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    return [one.getsockname()[1] for one in sockets]


def addresses(ports):
    return ",".join(f"127.0.0.1:{port}" for port in ports)


def wait_until(condition, what):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"waited a minute for {what}"
        time.sleep(0.05)


class Cluster:
    """`arguments` are for each node, and `options` for the client that watches them."""

    def __init__(self, server, count, *arguments, announce=None, **options):
        ports = free_ports(3 * count)
        self.server = server
        self.ports, self.peers, self.sentinels = ports[0::3], ports[1::3], ports[2::3]
        self.arguments = ["--announce", addresses(announce or self.ports), *arguments]
        self.options = dict(options, host="127.0.0.1", retry=Retry(NoBackoff(), 0))
        self.processes = {}

    def __enter__(self):
        self.directory = tempfile.TemporaryDirectory()
        for index in range(len(self.ports)):
            subprocess.run(self.command("format", index), check=True)
            self.start(index)
        self.primary()
        return self

    def __exit__(self, *_):
        for index in list(self.processes):
            self.kill(index)
        self.directory.cleanup()

    def command(self, name, index):
        place = ["--directory", f"{self.directory.name}/{index}", "--index", str(index)]
        return [self.server, name, *place, "--nodes", addresses(self.peers)]

    def start(self, index):
        # The node ends with this script, whatever happens.
        more = ["--listen", addresses([self.ports[index]]), "--follow-stdin", *self.arguments]
        more += ["--sentinel-listen", addresses([self.sentinels[index]])]
        self.processes[index] = subprocess.Popen(
            self.command("serve", index) + more, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
        )

    def kill(self, index):
        process = self.processes.pop(index)
        process.kill()
        process.wait()

    def restart(self, index):
        self.processes[index].terminate()
        assert self.processes[index].wait() == 0
        self.start(index)

    def client(self, index):
        return redis.Redis(port=self.ports[index], **self.options)

    def info(self, index):
        try:
            return self.client(index).info()
        except redis.ConnectionError:
            return {}

    def primary(self):
        """Waits until all running nodes work and vote, and one of them leads."""
        leaders = []

        def is_settled():
            infos = {index: self.info(index) for index in self.processes}
            leaders[:] = [index for index, info in infos.items() if info.get("primary")]
            return leaders and all(it.get("ready") and it["votes"] for it in infos.values())

        wait_until(is_settled, "the cluster")
        return leaders[0]


class Proxy:
    """After `lose_reply` is set, the next reply to `INCR` or `EXEC` ends its connection instead."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.target, self.lose_reply = self.listener.getsockname()[1], None, False
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client = self.listener.accept()[0]
            server = socket.create_connection(("127.0.0.1", self.target))
            for ends in (client, server), (server, client):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink):
        try:
            while data := source.recv(1 << 16):
                if self.lose_reply and (data.startswith(b":") or b"*1\r\n+OK" in data):
                    self.lose_reply = False
                    break
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
