"""Tests vsr-kv with real clients, against the results in docs/vsr/clients.md. `run` starts it.

A client is a process with the arguments NAME MODE PORTS. It answers each line `incr KEY` or
`features KEY` with a number or an error. Without words in MODE, it has its default options.
"""

import asyncio
import os
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import glide
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from cluster import Cluster, Proxy, wait_until

SERVER = sys.argv[1]
PYTHON, NODE = [sys.executable, "client.py"], ["node", "target/client.mjs"]
CLIENTS = {
    "redis-py": PYTHON,
    "valkey-py": PYTHON,
    "ioredis": NODE,
    "node-redis": NODE,
    "redis-rs": ["target/rust/debug/redis-rs-client"],
}


def table(heading):
    """The rows of the first table after a heading of the page."""
    lines = Path("../../../docs/vsr/clients.md").read_text().split(f"## {heading}\n")[1]
    lines = lines[lines.index("|---"):].split("\n\n")[0].splitlines()[1:]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


class Client:
    def __init__(self, name, mode, ports):
        self.name, self.key = name, f"{name}-{time.monotonic_ns()}"
        command = [*CLIENTS[name], name, mode, ",".join(map(str, ports))]
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.process = subprocess.Popen(command, text=True, bufsize=1, **pipes)
        self.replies, self.is_stopping = [], False

    def ask(self, command, key):
        watchdog = threading.Timer(60, self.process.kill)
        watchdog.start()
        print(command, key, file=self.process.stdin)
        reply = self.process.stdout.readline().strip()
        watchdog.cancel()
        assert reply, f"{self.name} hangs or has ended"
        return reply if reply.startswith("error") else int(reply)

    def check_features(self):
        reply = self.ask("features", f"{self.key}-features")
        assert reply == 7, f"{self.name}: {reply}"

    def count(self):
        while not self.is_stopping:
            self.replies.append(self.ask("incr", self.key))
            if isinstance(self.replies[-1], str):
                time.sleep(0.02)

    def numbers(self):
        return [reply for reply in self.replies if isinstance(reply, int)]

    def close(self):
        self.process.kill()
        self.process.wait()


def count_during(title, cluster, mode, ports, faults, may_fail, may_skip):
    """All clients increment a key each. A number may be skipped only after an error, if at all."""
    clients = [Client(name, mode, ports(name)) for name in CLIENTS]
    threads = [threading.Thread(target=client.count, daemon=True) for client in clients]
    for client, thread in zip(clients, threads):
        client.check_features()
        thread.start()
    for fault in [*faults, lambda: None]:
        for client in clients:
            goal = len(client.numbers()) + 50
            wait_until(lambda client=client, goal=goal: len(client.numbers()) >= goal,
                       f"{client.name} during {title}")
        fault()
    for client, thread in zip(clients, threads):
        client.is_stopping = True
        thread.join()
        client.close()
        last, errors = 0, 0
        for reply in client.replies:
            if isinstance(reply, str):
                assert may_fail, f"{client.name}: {reply}"
                errors += 1
                continue
            assert 1 <= reply - last <= 1 + errors * may_skip, f"{client.name}: {last}, {reply}"
            last, errors = reply, 0
        assert int(cluster.client(cluster.primary()).get(client.key)) == last
        count, errors = len(client.numbers()), len(client.replies) - len(client.numbers())
        print(f"{title}: {client.name}: {count} replies, {errors} errors, value {last}")


def sentinels(cluster, name):
    return cluster.sentinels if name == "redis-rs" else cluster.ports


def failover():
    with Cluster(SERVER, 3) as cluster:
        primary = cluster.primary()
        backup, kill = lambda _: [cluster.ports[primary - 1]], lambda: cluster.kill(primary)
        count_during("kill -9 of the primary", cluster, "", backup, [kill], False, False)

        cluster.start(primary)
        primary = cluster.primary()
        restarts = [lambda: cluster.restart(primary)] * 5
        ports = lambda _: [cluster.ports[primary]]
        count_during("planned restarts of their node", cluster, "", ports, restarts, True, False)

        primary = cluster.primary()
        ports = lambda name: (sentinels(cluster, name) * 2)[primary:][:3]
        title = "kill -9 of their node, the primary, with Sentinel"
        count_during(title, cluster, "sentinel once", ports, [kill], True, True)


def resending():
    """The reply to an increment is lost. A client that sends it again increments twice."""
    proxy = Proxy()
    with Cluster(SERVER, 1, announce=[proxy.port]) as cluster:
        proxy.target = cluster.ports[0]

        def resends(name, mode):
            ports = sentinels(cluster, name) if "sentinel" in mode else [proxy.port]
            client = Client(name, mode, ports)
            assert client.ask("incr", client.key) == 1
            proxy.lose_reply = True
            reply = client.ask("incr", client.key)
            client.close()
            value = int(cluster.client(0).get(client.key))
            assert (value, reply) == (3, 3) or value == 2 and isinstance(reply, str), (name, reply)
            return "yes" if value == 3 else "no"

        expected = {row[0].split()[0]: row[1:3] for row in table("Lost replies")}
        for name in CLIENTS:
            found = [resends(name, mode) for mode in ("", "sentinel", "once", "sentinel once")]
            print(f"sends again: {name}: {found[0]}, with Sentinel: {found[1]}")
            assert found == expected[name] + ["no", "no"], f"{name}: {found}"


def security():
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["../deploy/certificates", directory, "127.0.0.1"], check=True)
        password, ca = os.urandom(16).hex(), f"{directory}/ca.pem"
        Path(directory, "password").write_text(password)
        os.environ.update(PASSWORD=password, CA=ca)
        files = ["--tls-cert", f"{directory}/127.0.0.1.pem", "--tls-key", f"{directory}/127.0.0.1.key"]
        files += ["--tls-node-ca", ca, "--password-file", f"{directory}/password"]
        with Cluster(SERVER, 3, *files, password=password, ssl=True, ssl_ca_certs=ca) as cluster:
            # This build of redis-rs has no TLS.
            for name in [name for name in CLIENTS if name != "redis-rs"]:
                client = Client(name, "secure", cluster.ports)
                client.check_features()
                client.close()
                print(f"TLS and a password: {name}")


def programs():
    with Cluster(SERVER, 1) as cluster:
        for name, language, _, works in table("Libraries"):
            runners = {"Python": [sys.executable, "programs.py"]}
            command = runners.get(language, ["node", "target/programs.mjs"])
            arguments = [*command, name, str(cluster.ports[0])]
            ended = subprocess.run(arguments, capture_output=True, text=True, timeout=60)
            error = (ended.stdout or ended.stderr).strip().split("\n")[-1][:100]
            print(f"{name}: {error if ended.returncode else 'works'}")
            assert (ended.returncode == 0) == (works == "yes"), f"{name}: the page differs"


def caveats():
    """The page warns of these."""
    with Cluster(SERVER, 3) as cluster:
        nodes = [glide.NodeAddress("127.0.0.1", port) for port in cluster.ports]
        try:
            asyncio.run(glide.GlideClient.create(glide.GlideClientConfiguration(nodes)))
            raise AssertionError("valkey-glide connects with three addresses")
        except glide.ClosingError as error:
            print(f"valkey-glide with three addresses: {error}".strip()[:120])

    with Cluster(SERVER, 1) as cluster:
        proxy = Proxy()
        proxy.target = cluster.ports[0]
        options = dict(retry=Retry(NoBackoff(), 0), socket_timeout=None)
        client = redis.Redis("127.0.0.1", proxy.port, **options)

        def add_one(pipeline):
            value = int(pipeline.get("n") or 0)
            pipeline.multi()
            pipeline.set("n", value + 1)

        proxy.lose_reply = True
        client.transaction(add_one, "n")
        assert (value := client.get("n")) == b"2", value
        print("redis-py's transaction() applies twice")

        errors = []
        for is_lost in False, True:
            with client.pipeline() as pipeline:
                pipeline.watch("n")
                add_one(pipeline)
                cluster.client(0).incr("other" if is_lost else "n")
                proxy.lose_reply = is_lost
                try:
                    pipeline.execute()
                except redis.WatchError as error:
                    errors.append("Watched variable changed" in str(error))
        assert (errors, client.get("n")) == ([True, False], b"4"), errors
        print("redis-py's WatchError tells a change from a lost reply")


for part in [failover, resending, security, programs, caveats]:
    if part.__name__ in sys.argv[2:] or len(sys.argv) == 2:
        part()
print("all as expected")
