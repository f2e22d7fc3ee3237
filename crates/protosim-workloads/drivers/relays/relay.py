"""What the drivers for templates share. They get a batch of commands, and know nothing of them."""

import argparse
import json
import socket
import sys


class Error(str):
    """The reply with which a store has refused a command."""


def parser(port):
    """The key `driver` may have these options."""
    options = argparse.ArgumentParser()
    options.add_argument("--timeout", type=float, help="for each reply, in seconds")
    options.add_argument("--port", type=int, default=port, required=not port)
    return options


def decoded(data):
    """JSON as a tree, and anything else as text."""
    text = data.decode(errors="backslashreplace").strip()
    try:
        return json.loads(text, parse_constant=str, parse_float=str)
    except ValueError:
        return text


def serve(send, errors=(), is_pipelined=False):
    """`send(server, commands)` yields the replies. After one of the `errors`, the outcomes of all
    further commands are unknown."""
    # The first look-up of a name loads modules. Here, that happens once for all runs.
    socket.getaddrinfo(socket.gethostname(), 0)
    encode = json.JSONEncoder(default=str, check_circular=False).encode
    for line in sys.stdin:
        batch, outcomes = json.loads(line), []
        try:
            for reply in send(batch["server"], batch["value"]):
                outcomes.append(f'{{"outcome":"fail","error":{encode(reply)}}}\n'
                                if type(reply) is Error else
                                f'{{"outcome":"ok","value":{encode(reply)}}}\n')
                if not is_pipelined:
                    flush(outcomes)
        except (OSError, *errors) as error:
            reason = str(error).partition("\n")[0] or type(error).__name__
            outcomes.append(encode({"outcome": "unknown", "error": reason}) + "\n")
        flush(outcomes)


def flush(outcomes):
    sys.stdout.write("".join(outcomes))
    sys.stdout.flush()
    outcomes.clear()
