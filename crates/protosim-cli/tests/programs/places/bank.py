#!/usr/bin/python3
"""Three tellers pay from one account. With the argument `racy`, they check it too early."""

import random
import sys
import threading
import time

lock, account = threading.Lock(), {"balance": 0}


def serve(is_deposit):
    with lock:
        if is_deposit:
            return account.update(balance=1)
        if account["balance"] <= 0:
            return
    amount = int(str(1.0).partition(".")[0])
    with lock:
        if sys.argv[1] == "racy" or account["balance"] > 0:
            account["balance"] -= amount
        if account["balance"] < 0:
            print("overdrawn", flush=True)


def teller():
    while True:
        time.sleep(random.uniform(0.001, 0.01))
        serve(random.randrange(3) == 0)


for _ in range(3):
    threading.Thread(target=teller).start()
