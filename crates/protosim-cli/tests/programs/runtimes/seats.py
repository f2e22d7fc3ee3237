"""Two threads count their sales. Each does so only once, without a system call."""
import os, sys, threading

sold = 0


def plus_one(number):
    return number + 1


def racy():
    global sold
    sold = plus_one(sold)


def atomic():
    # From version 3.10 on, CPython never switches threads within this statement.
    global sold
    sold += 1


threads = [threading.Thread(target=globals()[sys.argv[1]]) for _ in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
os._exit(sold != 2)
