"""Three threads send requests. An exception fails the run."""

import random
import threading
import time

import urllib3

pools = urllib3.PoolManager(num_pools=2)


def work():
    while True:
        time.sleep(random.uniform(0.001, 0.03))
        pools.request("GET", f"http://web:{random.randrange(8000, 8003)}/")


for _ in range(3):
    threading.Thread(target=work).start()
print("started", flush=True)
