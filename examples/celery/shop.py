"""Takes orders over HTTP, and charges each one in a task."""

import os
import time
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

from celery import Celery

app = Celery(broker="redis://redis")
app.conf.update(
    # The mistake: by default, a worker removes a task from Redis before it runs it.
    task_acks_late=os.environ["ACKS"] == "late",
    task_reject_on_worker_lost=True,
    broker_connection_max_retries=None,
    broker_transport_options={"visibility_timeout": 30, "socket_timeout": 10},
)


@app.task(name="charge")
def charge(order):
    time.sleep(0.5)  # Computes the taxes.
    headers = {"Idempotency-Key": order}
    request = Request("http://api.payments.example/charges", f"order={order}".encode(), headers)
    while True:
        try:
            return urlopen(request, timeout=5).close()
        except (OSError, HTTPException):
            time.sleep(2)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        charge.delay(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.wfile.write(b"HTTP/1.0 202 Accepted\r\n\r\n")


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
