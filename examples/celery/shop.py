"""Takes orders over HTTP, and charges each one in a task."""

import contextlib
import os
import threading
import time
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

from celery import Celery
from redis import Redis, RedisError

app = Celery(broker="redis://redis")
app.conf.update(
    broker_connection_max_retries=None,
    broker_transport_options={"socket_timeout": 10, "socket_keepalive": True},
)

# The mistake is to trust the queue: a worker removes a task from Redis before it runs it. Even with
# `task_acks_late`, it records the task only after it has taken it. So the fix keeps its own list.
outbox = Redis("redis", socket_timeout=10, decode_responses=True)
has_outbox = os.environ["OUTBOX"] == "yes"


@app.task(name="charge")
def charge(order):
    time.sleep(0.5)  # Computes the taxes.
    headers = {"Idempotency-Key": order}
    request = Request("http://api.payments.example/charges", f"order={order}".encode(), headers)
    while True:
        try:
            urlopen(request, timeout=5).close()
            outbox.srem("unpaid", order)
            return
        except (OSError, HTTPException, RedisError):
            time.sleep(2)


def resubmit():
    while True:
        time.sleep(30)
        # After a timeout, `delay` can raise more than the documented errors.
        with contextlib.suppress(Exception):
            for order in outbox.smembers("unpaid"):
                charge.delay(order)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        order = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if has_outbox:
            outbox.sadd("unpaid", order)
        charge.delay(order)
        self.wfile.write(b"HTTP/1.0 202 Accepted\r\n\r\n")


if __name__ == "__main__":
    threading.Thread(target=resubmit, daemon=True).start()
    app.producer_pool.acquire().release()  # Loads the modules that the first order would need.
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
