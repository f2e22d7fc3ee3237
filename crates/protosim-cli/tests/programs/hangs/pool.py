"""A background thread whose finalizer needs a lock that the thread already holds."""

import gc
import threading
import time

lock = threading.Lock()


class Connection:
    def __init__(self):
        self.cycle = self

    def __del__(self):
        with lock:
            pass


def work():
    time.sleep(2)
    with lock:
        Connection()
        gc.collect()


threading.Thread(target=work).start()
while True:
    time.sleep(5)
