"""Sends commands such as `PUT /kv/a {"value": 1}` over HTTP.

A status from 400 on is an error. From 502 on, the command may still take effect. Many servers
answer an invalid change with 500, so that is an error too, unless the request only reads.
"""

import contextlib
import json
from http.client import HTTPConnection, HTTPException

import common
import relay


def request(connection, method, path, body="", headers=()):
    kind = "application/json" if body.startswith(("{", "[")) else "text/plain"
    connection.request(method, path, body.encode() or None, {"Content-Type": kind, **dict(headers)})
    response = connection.getresponse()
    value = relay.decoded(response.read())
    if response.status < 400:
        return value
    error = f"{response.status} {value if type(value) is str else json.dumps(value)}"
    if response.status >= (500 if method == "GET" else 502):
        raise OSError(error)
    return common.ErrorReply(error.partition("\n")[0])


def send(server, commands):
    connection = HTTPConnection(server, options.port, timeout=options.timeout)
    with contextlib.closing(connection):
        for command in commands:
            yield request(connection, *command.split(" ", 2), headers=options.header)


parser = common.parser(80)
parser.add_argument("--header", type=lambda line: line.split(": ", 1), action="append", default=[])
options = parser.parse_args()
relay.serve(send, [HTTPException])
