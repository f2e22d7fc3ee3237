"""What the tests of all Python libraries share: the job, and a web server that submits it."""

import functools
import os
import time
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen


def delay(job):
    """How many seconds later the job is due."""
    return [0, 0, 3][job % 3]


def duration(job):
    return [8, 0, 0.1, 1, 0.1][job % 5]


def record(job):
    request = Request("http://results/", str(job).encode(), {"Attempt": str(time.time_ns())})
    while True:
        try:
            return urlopen(request, timeout=5).close()
        except (OSError, HTTPException):
            time.sleep(1)


def work(job):
    time.sleep(duration(job))
    record(job)


@functools.cache
def entropy():
    """Drawn on first use, because seeds share the boot."""
    return os.urandom(251)


def pick(job, features):
    """Varies with the seed, but not with the other jobs, so that failures can be shrunk."""
    name = list(features)[entropy()[job % len(entropy())] % len(features)]
    print(f"job {job} uses {name}", flush=True)
    return features[name]


def serve(submit, failed=list, state=None):
    """`POST /ID` submits a job, `GET /` lists the failed ones, and `GET /ID` describes one."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            submit(int(self.path[1:]))
            self.wfile.write(b"HTTP/1.0 204 Accepted\r\n\r\n")

        def do_GET(self):
            lines = state(self.path[1:]) if self.path[1:] else failed()
            text = "".join(f"{line}\n" for line in lines)
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{text}".encode())

    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
