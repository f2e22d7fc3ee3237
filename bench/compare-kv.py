"""Compares two builds of vsr-kv with redis-benchmark: compare.py OLD NEW [ROUNDS]."""

import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

# The operation, the number of clients, and the requests of one turn.
CASES = [("set", 1, 500), ("get", 1, 1500), ("set", 64, 10_000), ("get", 64, 15_000)]


class Cluster:
    def __init__(self, server, folder, port):
        self.ports, self.nodes = range(port, port + 3), []
        peers = ",".join(f"127.0.0.1:{port + 10}" for port in self.ports)
        for index, port in enumerate(self.ports):
            place = ["--directory", f"{folder}/{port}", "--index", str(index), "--nodes", peers]
            subprocess.run([server, "format", *place], check=True)
            serve = [server, "serve", *place, "--listen", f"127.0.0.1:{port}", "--follow-stdin"]
            node = subprocess.Popen(serve, stdin=subprocess.PIPE, env={"RUST_LOG": "off"})
            self.nodes.append(node)

    def primary(self):
        while True:
            for port in self.ports:
                info = subprocess.run(["redis-cli", "-p", str(port), "info"], capture_output=True)
                if b"primary:1" in info.stdout:
                    return port
            time.sleep(0.1)

    def cpu(self):
        """The nanoseconds that all threads of all nodes have run."""
        files = (it for node in self.nodes for it in Path(f"/proc/{node.pid}/task").iterdir())
        return sum(int((file / "schedstat").read_text().split()[0]) for file in files)

    def turn(self, operation, clients, requests):
        """Returns the requests per second, and the microseconds of CPU time per request."""
        options = f"-p {self.primary()} -t {operation} -c {clients} -n {requests} -d 256 -r 10000"
        before = self.cpu()
        output = subprocess.check_output(
            ["redis-benchmark", "--csv", *options.split()], text=True, stderr=subprocess.DEVNULL
        )
        rate = float(output.splitlines()[-1].split(",")[1].strip('"'))
        return rate, (self.cpu() - before) / requests / 1000


with tempfile.TemporaryDirectory(dir=".") as folder:
    clusters = [Cluster(sys.argv[1], folder, 23_000), Cluster(sys.argv[2], folder, 23_100)]
    for cluster in clusters:
        cluster.turn("set", 64, 40_000)
    print("operation clients  old/s   new/s  ratio (quartiles)  CPU µs old    new  ratio")
    for case in CASES:
        turns = {cluster: [] for cluster in clusters}
        for number in range(int(sys.argv[3]) if len(sys.argv) > 3 else 20):
            for cluster in clusters[:: 1 if number % 2 else -1]:
                turns[cluster].append(cluster.turn(*case))
        (old, old_cpu), (new, new_cpu) = (zip(*turns[cluster]) for cluster in clusters)
        low, ratio, high = statistics.quantiles(b / a for a, b in zip(old, new))
        cpu_ratio = statistics.median(b / a for a, b in zip(old_cpu, new_cpu))
        old, new, old_cpu, new_cpu = map(statistics.median, (old, new, old_cpu, new_cpu))
        print(
            f"{case[0]:9} {case[1]:7} {old:6.0f}  {new:6.0f}   {ratio:.2f} ({low:.2f}-{high:.2f})"
            f"  {old_cpu:10.1f} {new_cpu:6.1f}   {cpu_ratio:.2f}"
        )
    for node in (node for cluster in clusters for node in cluster.nodes):
        node.kill()
