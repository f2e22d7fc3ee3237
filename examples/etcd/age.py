"""Fills etcd's log with deletions of keys that do not exist, so that its database stays small."""

import base64
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection


def delete(count, size):
    connection = HTTPConnection(sys.argv[1], 2379)
    body = json.dumps({"key": base64.b64encode(b"x" * size).decode()}).encode()
    for _ in range(count):
        connection.request("POST", "/v3/kv/deleterange", body)
        assert "header" in json.load(connection.getresponse())


# A file of the log has 64 MB, and a leader keeps 5,000 entries for slow followers.
delete(100, 635_500)
with ThreadPoolExecutor(20) as pool:
    list(pool.map(delete, [260] * 20, [1] * 20))
