"""Takes orders and charges them. Each bug is a common cause of production incidents."""

import datetime, json, os, socket, threading, time
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen

BUGS = os.environ["BUGS"].split(",")
kept = []
started = time.monotonic()
day = datetime.date.today()


def post(url, text, headers=None):
    timeout = None if "no-timeout" in BUGS else 10
    with urlopen(Request(url, text.encode(), headers or {}), timeout=timeout) as response:
        return response.read().decode()


def charge(order):
    if "expired-token" in BUGS and time.monotonic() - started > 3600:
        raise OSError("the token was valid for an hour")
    if "midnight" in BUGS and datetime.date.today() != day:
        raise OSError("no ledger for today")
    try:
        headers = {"Idempotency-Key": order}
        json.loads(post("http://api.payments.example/charges", f"order={order}", headers))
    except HTTPError as error:
        if "drops-on-429" in BUGS and error.code < 500:
            return
        if "drops-on-503" in BUGS and error.code == 503:
            return
        raise


def after_error():
    if "leaks-descriptor" in BUGS:
        kept.append(socket.socket())
    elif "leaks-thread" in BUGS:
        threading.Thread(target=threading.Event().wait, daemon=True).start()
    elif "leaks-memory" in BUGS:
        kept.append(b"x" * 200_000)
    elif "leaks-zombie" in BUGS:
        kept.append(os.posix_spawn("/bin/true", ["true"], {}))
    time.sleep(0.001 if "retry-storm" in BUGS else 2)


def heartbeat():
    while True:
        post("http://web:8000/paid", "")  # The first error ends this thread.
        time.sleep(5)


if "thread-dies" in BUGS:
    threading.Thread(target=heartbeat, daemon=True).start()
if "start-order" in BUGS:
    post("http://web:8000/paid", "")
while True:
    try:
        if order := post("http://web:8000/take", ""):
            charge(order)
            post("http://web:8000/paid", order)
    except (OSError, HTTPException, ValueError):
        after_error()
