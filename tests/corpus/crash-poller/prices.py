import time

from lines import serve


def price(item):
    time.sleep(0.3)  # A slow query.
    return len(item)


serve(price)
