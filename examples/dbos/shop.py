"""`POST /ID` starts the checkout of an order."""

import os
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

from dbos import DBOS, SetWorkflowID

# Without a keepalive, a query on a half-open connection would wait for two hours.
DATABASE = "postgresql://shop@db/postgres?keepalives_idle=10"
DBOS(config={"name": "shop", "system_database_url": DATABASE})


@DBOS.step(retries_allowed=True, max_attempts=1000, max_interval_seconds=10)
def call_partner(action, order, key):
    headers = {"Idempotency-Key": f"{key}-{action}"}
    request = Request(f"http://api.partner.example/{action}", order.encode(), headers)
    urlopen(request, timeout=5).close()


@DBOS.workflow()
def checkout(order):
    # The bug: a recovery runs this function again, so the interrupted step gets another key.
    key = DBOS.workflow_id if os.environ["STABLE_KEYS"] == "yes" else uuid.uuid4()
    call_partner("reserve", order, key)
    call_partner("charge", order, key)
    DBOS.sleep(1)
    call_partner("ship", order, key)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        order = self.path[1:]
        with SetWorkflowID(order):
            DBOS.start_workflow(checkout, order)
        self.wfile.write(b"HTTP/1.0 202 Accepted\r\n\r\n")


DBOS.launch()
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
