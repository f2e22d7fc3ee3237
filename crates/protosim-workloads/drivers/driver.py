"""What all built-in clients share: their options, and the loop of operations and outcomes."""

import argparse
import json
import random
import socket
import sys
import time


class Refused(Exception):
    """The operation certainly had no effect."""


class Client:
    """Has a method `MODEL_F` for each operation, and `command` for those of an operator."""

    # The errors that leave the outcome open.
    errors = (OSError,)

    def __init__(self, options):
        self.options = options
        self.server, self.size, self.seed = None, 0, 0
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
        self.server, self.seed = operation["server"], operation["seed"]
        self.size, self.said = operation.get("size", 0), []
        name = operation["f"]
        method = getattr(self, name if name == "command" else f"{self.options.model}_{name}")
        arguments = [operation[field] for field in ("key", "value") if field in operation]
        try:
            reply = {"outcome": "ok", "value": method(*arguments)}
        except Refused as error:
            reply = {"outcome": "fail", "error": first_line(error)}
        except self.errors as error:
            reply = {"outcome": "unknown", "error": first_line(error)}
        now = time.monotonic_ns()
        return {**reply, "commands": [((now - then) // 1000, text) for then, text in self.said]}

    def serve(self, lines=sys.stdin, output=sys.stdout):
        # The first look-up of a name loads modules. Here, that happens once for all runs.
        socket.getaddrinfo(socket.gethostname(), 0)
        for line in lines:
            output.write(json.dumps(self.outcome(json.loads(line))) + "\n")
            output.flush()


def first_line(error):
    return str(error).partition("\n")[0] or type(error).__name__


def names(text):
    return text.split(",") if text else []


def parser(port):
    """The options that protosim passes. The key `driver` may replace them."""
    options = argparse.ArgumentParser()
    options.add_argument("--model", type=lambda name: name.replace("-", "_"))
    options.add_argument("--isolation")
    options.add_argument("--servers", type=names, default=[])
    options.add_argument("--timeout", type=float, help="for each request, in seconds")
    options.add_argument("--port", type=int, default=port)
    return options
