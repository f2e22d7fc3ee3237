"""A customer of the shop: `add` pays for a new order, and `read` asks for the revenue."""

import http.client
import json
import sys


def perform(connection, operation):
    if operation["f"] == "add":
        payment = {"order": operation["id"], "amount": operation["value"]}
        connection.request("POST", "/payments", json.dumps(payment))
    else:
        connection.request("GET", "/revenue")
    response = connection.getresponse()
    body = json.load(response)
    if response.status == 200:
        return {"outcome": "ok", "value": body}
    return {"outcome": "unknown", "error": body}


for line in sys.stdin:
    operation = json.loads(line)
    connection = http.client.HTTPConnection(operation["server"], 8000, timeout=5)
    try:
        reply = perform(connection, operation)
    except ConnectionRefusedError as error:
        reply = {"outcome": "fail", "error": str(error)}
    except (OSError, ValueError, http.client.HTTPException) as error:
        reply = {"outcome": "unknown", "error": str(error)}
    connection.close()
    print(json.dumps(reply), flush=True)
