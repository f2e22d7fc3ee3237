"""Hangs in the way that its argument names."""

import sys
import time
from threading import Lock, Thread

mode = sys.argv[1]
stock, ledger = Lock(), Lock()


def refund():
    with ledger:
        time.sleep(1)
        stock.acquire()


def audit():
    with ledger:
        time.sleep(1)
        stock.acquire()


def browse():
    with stock:
        pass


with stock:
    if "browse" in mode:
        Thread(target=browse).start()
    Thread(target=refund if "refund" in mode else audit).start()
    time.sleep(1)
    ledger.acquire()
