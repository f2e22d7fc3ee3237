import os, threading

BUGS = os.environ["BUGS"].split(",")
lock = threading.Lock()
sold = 0


def plus_one(number):
    return number + 1


def sell():
    global sold
    with threading.Lock() if "no-lock" in BUGS else lock:
        for _ in range(100_000):
            sold = plus_one(sold)


threads = [threading.Thread(target=sell) for _ in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert sold == 200_000, sold
