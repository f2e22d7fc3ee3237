"""A client of etcd's JSON gateway. Its argument is the consistency of reads."""

import base64
import json
import sys
from http.client import HTTPConnection, HTTPException

connections = {}


def encode(value):
    return base64.b64encode(str(value).encode()).decode()


def post(connection, path, **body):
    connection.request("POST", f"/v3/kv/{path}", json.dumps(body))
    answer = json.load(connection.getresponse())
    if "error" in answer:
        raise OSError(answer["error"])
    return answer


def perform(connection, f, key, value=None, **_):
    key = encode(key)
    if f == "read":
        found = post(connection, "range", key=key, serializable=sys.argv[1] == "serializable")
        return base64.b64decode(found["kvs"][0]["value"]).decode() if "kvs" in found else None
    if f == "write":
        post(connection, "put", key=key, value=encode(value))
        return None
    old, new = map(encode, value)
    compare = {"key": key, "target": "VALUE", "result": "EQUAL", "value": old}
    put = {"request_put": {"key": key, "value": new}}
    return post(connection, "txn", compare=[compare], success=[put]).get("succeeded", False)


for line in sys.stdin:
    operation = json.loads(line)
    server = operation["server"]
    connection = connections.setdefault(server, HTTPConnection(server, 2379, timeout=0.3))
    try:
        reply = {"outcome": "ok", "value": perform(connection, **operation)}
    except (OSError, ValueError, HTTPException) as error:
        connection.close()
        refused = isinstance(error, ConnectionRefusedError)
        reply = {"outcome": "fail" if refused else "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
