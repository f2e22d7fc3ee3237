"""Calls Vault's API. As a program, it unseals the local server.

The first server initializes the cluster, and serves the keys to all other machines.
"""

import json
import os
import socket
import time
from http.client import HTTPConnection, HTTPException
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

ERRORS = (OSError, HTTPException, ValueError)
KEYS = Path("keys")


def call(server, path, body=None, token="", timeout=2):
    method, connection = "PUT" if body else "GET", HTTPConnection(server, 8200, timeout=timeout)
    connection.request(method, f"/v1/{path}", body and json.dumps(body), {"X-Vault-Token": token})
    response = connection.getresponse()
    reply = json.loads(response.read() or "{}")
    is_absent = (method, response.status, reply) == ("GET", 404, {"errors": []})
    if response.status not in (200, 204) and not is_absent:
        raise OSError(f"{response.status} {reply}")
    return reply


def retry(function, *arguments):
    while True:
        try:
            return function(*arguments)
        except ERRORS:
            time.sleep(0.5)


def fetch_keys():
    return json.load(urlopen(f"http://vault-0:8000/{KEYS}", timeout=2))


def initialize():
    return call("localhost", "sys/init", {"secret_shares": 1, "secret_threshold": 1}, timeout=None)


if __name__ == "__main__":
    if not KEYS.exists():
        keys = retry(initialize if socket.gethostname() == "vault-0" else fetch_keys)
        KEYS.write_text(json.dumps(keys))
        os.sync()
    share = {"key": json.loads(KEYS.read_text())["keys"][0]}
    retry(lambda: call("localhost", "sys/unseal", share, timeout=None))
    ThreadingHTTPServer(("", 8000), SimpleHTTPRequestHandler).serve_forever()
