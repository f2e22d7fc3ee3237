"""A connection to the JSON gateway of one etcd member."""

import base64
import json
from http.client import HTTPResponse

import common

PORT = 2379


def encode(text):
    """The gateway has all keys and values in Base64."""
    return base64.b64encode(str(text).encode()).decode()


def decode(text):
    return base64.b64decode(text).decode("latin1")


def revision(answer):
    return int(answer["header"]["revision"])


class Connection:
    """It must not be used again after an exception, or after `watch`."""

    def __init__(self, server, options):
        self.server = server
        self.options = options
        self.open()

    def open(self):
        self.socket = common.connect(self.server, self.options.port, self.options.timeout)

    def close(self):
        if self.socket:
            self.socket.close()
            self.socket = None

    def request(self, path, body):
        """Returns the response, whose body has not been read."""
        if not self.socket:
            self.open()
        body = json.dumps(body, separators=(",", ":"))
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: {self.server}\r\nContent-Length: {len(body)}"
        self.socket.sendall(f"{head}\r\n\r\n{body}".encode())
        response = HTTPResponse(self.socket)
        response.begin()
        return response

    def post(self, path, body):
        """Returns the HTTP status, and the bytes of the answer."""
        response = self.request(path, body)
        data = response.read()
        if response.will_close:
            self.close()
        return response.status, data

    def watch(self, keys, start_revision):
        """Returns a stream with one line of JSON for each message of the watch."""
        return self.request("watch", {"create_request": {"start_revision": start_revision, **keys}})
