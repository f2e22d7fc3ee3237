"""The base of the clients for `[workload.model]`.

A client reads one operation as a line of JSON, performs it, and writes its outcome: `ok`, `fail` if
it certainly had no effect, and otherwise `unknown`.
"""

import json
import random
import sys
import time

import common


class Refused(Exception):
    """The operation certainly had no effect."""


class Client:
    """Has a method `MODEL_F` for each operation, and `command` for those of an operator."""

    # The errors that leave the outcome open.
    errors = (OSError,)

    def __init__(self, options):
        self.options = options
        # These describe the current operation.
        self.server = None
        self.size = 0
        self.seed = 0
        self.said = []

    def say(self, command):
        """Notes a command for the report of a failure. The client is about to send it."""
        self.said.append((time.monotonic_ns(), command))

    def padded(self, value):
        return str(value).ljust(self.size)

    def random(self):
        """A generator that depends only on the run and on the operation."""
        return random.Random(self.seed)

    def outcome(self, operation):
        self.server = operation["server"]
        self.seed = operation["seed"]
        self.size = operation.get("size", 0)
        self.said = []

        name = operation["f"]
        method = getattr(self, name if name == "command" else f"{self.options.model}_{name}")
        arguments = [operation[field] for field in ("key", "value") if field in operation]
        try:
            reply = {"outcome": "ok", "value": method(*arguments)}
        except Refused as error:
            reply = {"outcome": "fail", "error": common.first_line(error)}
        except self.errors as error:
            reply = {"outcome": "unknown", "error": common.first_line(error)}

        # Each command has its age in microseconds.
        now = time.monotonic_ns()
        return {**reply, "commands": [((now - then) // 1000, text) for then, text in self.said]}

    def serve(self, lines=sys.stdin, output=sys.stdout):
        common.load_resolver()
        for line in lines:
            output.write(json.dumps(self.outcome(json.loads(line))) + "\n")
            output.flush()


def parser(default_port):
    options = common.parser(default_port)
    options.add_argument("--model", type=lambda name: name.replace("-", "_"))
    options.add_argument("--isolation")
    options.add_argument("--servers", type=common.names, default=[])
    return options
