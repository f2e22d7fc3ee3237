"""Sends commands to Redis, or to a server with its protocol. A whole batch is one pipeline.

` ; ` separates the commands of a transaction. `READ KEY...` returns keys of any type as a tree.
"""

import contextlib
import itertools

import common
import redis_connection
import relay

SEPARATOR = " ; "

# For each type of key, the parts of its tree and the commands that read them. Any other type has
# only its deadline: `DUMP` shows the representation, which a restart may change.
READS = {
    "string": {"value": "GET {}"},
    "list": {"items": "LRANGE {} 0 -1"},
    "set": {"members": "SMEMBERS {}"},
    "zset": {"members": "ZRANGE {} 0 -1 WITHSCORES"},
    "hash": {"fields": "HGETALL {}"},
    "stream": {"info": "XINFO STREAM {} FULL COUNT 0"},
    "array": {"items": "ARSCAN {} 0 1000000", "next": "ARNEXT {}", "length": "ARLEN {}"},
    # With a count above their number, this returns all members.
    "vectorset": {"members": "VRANDMEMBER {} 1000000"},
}


def pipeline(connection, commands):
    """Yields the reply to each command. For a transaction, that is its first error or last reply."""
    connection.send_inline([command.replace(SEPARATOR, "\r\n") for command in commands])
    for command in commands:
        # After a refused write, the success of a `WAITAOF` must not acknowledge it.
        replies = [connection.reply() for _ in range(command.count(SEPARATOR) + 1)]
        errors = [reply for reply in replies if type(reply) is common.ErrorReply]
        yield errors[0] if errors else replies[-1]


def pipelines(connection, commands):
    """Like `pipeline`, but a command that waits is sent by itself, part by part."""
    for waits, group in itertools.groupby(commands, lambda command: "{wait " in command):
        if not waits:
            yield from pipeline(connection, list(group))
            continue
        for command in group:
            reply = None
            # Even after an error, the `EXEC` in a later part has to end the transaction.
            for part in relay.parts(command):
                reply = next(pipeline(connection, [part.removeprefix("; ").removesuffix(" ;")]))
            yield reply


def fill(questions, replies):
    """Each question is a dictionary, one of its keys, and the command for its value."""
    for (tree, name, _), reply in zip(questions, replies):
        tree[name] = reply


def read(connection, commands):
    """The tree of each `READ`: its keys by their type. All of them share three round trips."""
    trees = [{} for _ in commands]
    keys = [(tree, key) for tree, command in zip(trees, commands) for key in command.split()[1:]]
    kinds = pipeline(connection, [f"TYPE {key}" for _, key in keys])

    questions = []
    found = []
    for (tree, key), kind in zip(keys, kinds):
        if kind == "none":
            continue
        parts = tree.setdefault(kind, {}).setdefault(key, {})
        for name, template in READS.get(kind, {}).items():
            questions.append((parts, name, template.format(key)))
        questions.append((parts, "expires", f"PEXPIRETIME {key}"))
        found.append((parts, key, kind))
    fill(questions, pipeline(connection, [command for _, _, command in questions]))

    # An element may hold any bytes, so it cannot be a word of an inline command.
    questions = [question for each in found for question in element_questions(*each)]
    connection.send([words for _, _, words in questions])
    fill(questions, (connection.reply() for _ in questions))
    return trees


def element_questions(parts, key, kind):
    """Yields the questions for what the elements of a key have besides their names."""
    if kind == "hash":
        for field in parts["fields"]:
            words = ["HPEXPIRETIME", key, "FIELDS", 1, field.encode("latin1")]
            yield parts.setdefault("deadlines", {}), field, words
    elif kind == "vectorset":
        for member in parts.pop("members"):
            for name, verb in ("vectors", "VEMB"), ("attributes", "VGETATTR"):
                yield parts.setdefault(name, {}), member, [verb, key, member.encode("latin1")]


def send(server, commands):
    connection = redis_connection.Connection(server, options.port, options.timeout)
    with contextlib.closing(connection):
        # RESP3 marks maps and sets, whose order must not count as a difference.
        next(pipeline(connection, ["HELLO 3"]))
        reads = [command for command in commands if command.startswith("READ ")]
        others = [command for command in commands if not command.startswith("READ ")]
        trees = iter(read(connection, reads))
        replies = pipelines(connection, others)
        for command in commands:
            yield next(trees if command.startswith("READ ") else replies)


options = common.parser(redis_connection.PORT).parse_args()
relay.serve(send, is_pipelined=True)
