"""The main loop of the drivers for `[workload.store]`.

A relay reads a batch of commands as one line of JSON, passes them on, and writes a line with the
outcome of each.
"""

import json
import sys

import common


def decoded(data):
    """JSON as a tree, and anything else as text."""
    text = data.decode(errors="backslashreplace").strip()
    try:
        # Fractions stay text, so that rounding hides no difference.
        return json.loads(text, parse_constant=str, parse_float=str)
    except ValueError:
        return text


def serve(send, errors=(), is_pipelined=False):
    """`send(server, commands)` yields the replies. After one of the `errors`, the outcomes of all
    further commands are unknown."""
    common.load_resolver()
    encode = json.JSONEncoder(default=str, check_circular=False).encode
    for line in sys.stdin:
        batch = json.loads(line)
        outcomes = []
        try:
            for reply in send(batch["server"], batch["value"]):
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
