"""A client with kazoo. Its argument names the servers."""

import contextlib
import json
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NodeExistsError
from kazoo.handlers.threading import KazooTimeoutError

keeper = KazooClient(sys.argv[1], timeout=2, connection_retry={"max_tries": -1, "max_delay": 1})
keeper.start_async()


def perform(f, key, value=None, **_):
    data = json.dumps(value).encode()
    # This write also orders a read after all earlier writes.
    with contextlib.suppress(NodeExistsError):
        keeper.create_async(f"/{key}", b"null").get(timeout=1)
    if f == "read":
        return json.loads(keeper.get_async(f"/{key}").get(timeout=1)[0])
    keeper.set_async(f"/{key}", data).get(timeout=1)
    return None


for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (KazooException, KazooTimeoutError) as error:
        reply = {"outcome": "unknown", "error": type(error).__name__}
    print(json.dumps(reply), flush=True)
