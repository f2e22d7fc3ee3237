"""Usage: workload.py put|list [MISTAKE]"""

import sys

from store import Store

store = Store("data", *sys.argv[2:])
if sys.argv[1] == "list":
    for key, value in store.items.items():
        print(key, value)
else:
    for line in sys.stdin:
        try:
            store.put(*line.split())
            print("ok", flush=True)
        except OSError as error:
            print("error", error, flush=True)
