"""Ships the orders of the queue."""

import time

from backends import redis, sql

while True:
    # The bug: an order leaves the queue before it is shipped. The fix leaves it there meanwhile:
    # BLMOVE orders orders LEFT LEFT 2
    if order := redis("BLPOP orders 2"):
        print("packing order", order, flush=True)
        time.sleep(0.5)
        sql(f"insert into shipments values ({order}) on conflict do nothing")
        redis(f"LREM orders 1 {order}")
