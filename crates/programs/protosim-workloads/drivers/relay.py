"""The main loop of the drivers for `[workload.store]`.

A relay reads a batch of commands as one line of JSON, passes them on, and writes a line with the
outcome of each. `{wait 50ms}` divides a command into parts, between which its connection is idle.
"""

import json
import re
import sys
import time

import common

WAIT = re.compile(r" *\{wait (\d+)(ms|s)\} *")


def decoded(data):
    """JSON as a tree, and anything else as text."""
    text = data.decode(errors="backslashreplace").strip()
    try:
        # Fractions stay text, so that rounding hides no difference.
        return json.loads(text, parse_constant=str, parse_float=str)
    except ValueError:
        return text


def parts(command):
    """Yields the parts of a command, and sleeps between them."""
    while wait := WAIT.search(command):
        if wait.start() > 0:
            yield command[:wait.start()]
        time.sleep(int(wait[1]) / (1000 if wait[2] == "ms" else 1))
        command = command[wait.end():]
    if command:
        yield command


def in_parts(send, server, commands):
    """Gives `send` one part at a time. A command's reply is its last one, or its first error."""
    pending = []
    replies = send(server, iter(pending.pop, None))
    try:
        for command in commands:
            reply = None
            for part in parts(command):
                pending.append(part)
                reply = next(replies)
                if type(reply) is common.ErrorReply:
                    break
            yield reply
    finally:
        replies.close()


def serve(send, errors=(), is_pipelined=False):
    """`send(server, commands)` yields the replies. After one of the `errors`, the outcomes of all
    further commands are unknown. If it `is_pipelined`, it gets whole commands instead of parts."""
    common.load_resolver()
    encode = json.JSONEncoder(default=str, check_circular=False).encode
    for line in sys.stdin:
        batch = json.loads(line)
        outcomes = []
        try:
            arguments = batch["server"], batch["value"]
            for reply in send(*arguments) if is_pipelined else in_parts(send, *arguments):
                if type(reply) is common.ErrorReply:
                    outcomes.append(f'{{"outcome":"fail","error":{encode(reply)}}}\n')
                else:
                    outcomes.append(f'{{"outcome":"ok","value":{encode(reply)}}}\n')
                # The time of a line counts as that of its reply. Pipelined replies share one write.
                if not is_pipelined:
                    flush(outcomes)
        except (OSError, *errors) as error:
            reason = common.first_line(error)
            outcomes.append(encode({"outcome": "unknown", "error": reason}) + "\n")
        flush(outcomes)


def flush(outcomes):
    sys.stdout.write("".join(outcomes))
    sys.stdout.flush()
    outcomes.clear()
