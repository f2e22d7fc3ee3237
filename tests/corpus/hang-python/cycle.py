import os, threading, time

BUGS = os.environ["BUGS"].split(",")
stock, ledger = threading.Lock(), threading.Lock()


def take(first, second):
    with first:
        time.sleep(1)
        with second:
            pass


order = (ledger, stock) if "lock-order" in BUGS else (stock, ledger)
threading.Thread(target=take, args=order).start()
take(stock, ledger)
