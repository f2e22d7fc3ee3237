"""Usage: workload.py put|show [MISTAKE]"""

import sys

from store import Store

store = Store("data", *sys.argv[2:])
if sys.argv[1] == "show":
    for key, value in store.items.items():
        print(key, value)
else:
    for number in range(20):
        key = f"key{number}"
        value = f"{number:03}" * 300
        try:
            store.put(key, value)
        except OSError as error:
            print(error, file=sys.stderr)
        else:
            print(key, value, flush=True)
