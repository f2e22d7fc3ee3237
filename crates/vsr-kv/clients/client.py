"""redis-py and valkey-py, as check.py drives them."""

import importlib
import os
import sys

name, mode, ports = sys.argv[1:]
ports = [int(port) for port in ports.split(",")]
package = name.removesuffix("-py")
library = importlib.import_module(package)

options = {}
if "once" in mode:
    no_pause = importlib.import_module(f"{package}.backoff").NoBackoff()
    options["retry"] = importlib.import_module(f"{package}.retry").Retry(no_pause, 0)
if "secure" in mode:
    options.update(password=os.environ["PASSWORD"], ssl=True, ssl_ca_certs=os.environ["CA"])
if "sentinel" in mode:
    sentinels = library.Sentinel([("127.0.0.1", port) for port in ports])
    client = sentinels.master_for("vsr-kv", **options)
else:
    client = getattr(library, package.capitalize())(host="127.0.0.1", port=ports[0], **options)


def features(key):
    assert client.get(key) is None
    assert client.set(key, 5, ex=100, nx=True) and 90 <= client.ttl(key) <= 100

    def add(pipeline):
        value = int(pipeline.get(key))
        pipeline.multi()
        pipeline.set(key, value + 1).incr(key)

    return client.transaction(add, key)[1]


for line in sys.stdin:
    command, key = line.split()
    try:
        print(client.incr(key) if command == "incr" else features(key), flush=True)
    except Exception as error:
        print("error", repr(error), flush=True)
