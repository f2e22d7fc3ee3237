#!/usr/bin/env python3
"""Writes valid histories of ten clients, as inputs of `checker-growth.py`.

Each operation takes effect at a random moment between its call and its return. The generator of a
model applies the operations in the order of those moments, so its history is linearizable.
"""

import argparse
import json
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

CLIENTS = 10

# The fields of a line, apart from the client and the times.
Operation = dict[str, object]

# Gets the client of each operation, and yields the operations. An operation may refer to the
# model's state, so it is only valid until the next one is drawn.
Generator = Callable[[Random, Sequence[int]], Iterator[Operation]]


def register(random: Random, clients: Sequence[int], values: int | None) -> Iterator[Operation]:
    """`values` is the number of different values. With None, each write has a new value."""
    value = 0
    yield {"f": "write", "value": value}
    for index in range(1, len(clients)):
        if random.random() < 0.5:
            value = index if values is None else random.randrange(values)
            yield {"f": "write", "value": value}
        else:
            yield {"f": "read", "output": value}


def key_value(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """The store has 100 keys, and each write has a new value."""
    store: dict[str, int] = {}
    for index in range(len(clients)):
        key = f"k{random.randrange(100)}"
        if key not in store or random.random() < 0.5:
            store[key] = index
            yield {"f": "put", "key": key, "value": index}
        else:
            yield {"f": "get", "key": key, "output": store[key]}


def queue(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    items: deque[int] = deque()
    for index in range(len(clients)):
        if random.random() < 0.5:
            items.append(index)
            yield {"f": "enqueue", "value": index}
        else:
            yield {"f": "dequeue", "output": items.popleft() if items else None}


def unordered_queue(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """A dequeue takes any item, and the last operation drains the queue."""
    items: list[int] = []
    for index in range(len(clients) - 1):
        if not items or random.random() < 0.5:
            items.append(index)
            yield {"f": "enqueue", "value": index}
        else:
            chosen = random.randrange(len(items))
            items[chosen], items[-1] = items[-1], items[chosen]
            yield {"f": "dequeue", "output": items.pop()}
    yield {"f": "drain", "output": items}


def stack(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    items: list[int] = []
    for index in range(len(clients)):
        if random.random() < 0.5:
            items.append(index)
            yield {"f": "push", "value": index}
        else:
            yield {"f": "pop", "output": items.pop() if items else None}


def lock(_random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """The holder releases the lock with its next operation. All other clients try to acquire it."""
    holder: int | None = None
    for client in clients:
        if holder == client:
            holder = None
            yield {"f": "release", "value": client, "output": True}
        elif holder is None:
            holder = client
            yield {"f": "acquire", "value": client, "output": True}
        else:
            yield {"f": "acquire", "value": client, "output": False}


def growing_set(_random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """Clients add new elements. Each quarter of the history ends with a read of the whole set."""
    elements: list[int] = []
    quarter = len(clients) // 4
    for index in range(len(clients)):
        if (index + 1) % quarter == 0:
            yield {"f": "read", "output": elements}
        else:
            elements.append(index)
            yield {"f": "add", "value": index}


def set_with_removes(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """Clients add, remove and look up the same 1,000 elements."""
    elements: set[int] = set()
    for _ in clients:
        element = random.randrange(1000)
        function = random.choice(["add", "remove", "contains"])
        operation: Operation = {"f": function, "value": element}
        if function == "add":
            elements.add(element)
        elif function == "remove":
            elements.discard(element)
        else:
            operation["output"] = element in elements
        yield operation


def counter(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    total = 0
    for _ in clients:
        if random.random() < 0.5:
            total += 1
            yield {"f": "increment", "value": 1}
        else:
            yield {"f": "read", "output": total}


def bank(random: Random, clients: Sequence[int]) -> Iterator[Operation]:
    """The bank has five accounts, and never overdraws one."""
    balances = [100] * 5
    for _ in clients:
        source, destination = random.sample(range(len(balances)), 2)
        amount = random.randint(1, 5)
        if random.random() < 0.5 and balances[source] >= amount:
            balances[source] -= amount
            balances[destination] += amount
            yield {"f": "transfer", "value": {"from": source, "to": destination, "amount": amount}}
        else:
            yield {"f": "read", "output": dict(enumerate(balances))}


def transactions(random: Random, clients: Sequence[int], lists: bool) -> Iterator[Operation]:
    """Each transaction accesses three of ten keys. After 16 writes, a key is replaced."""
    keys = list(range(10))
    written: defaultdict[int, list[int]] = defaultdict(list)
    unused_numbers = count(len(keys) + 1)
    for _ in clients:
        accesses: list[tuple[str, int, object]] = []
        for slot in random.sample(range(len(keys)), 3):
            key = keys[slot]
            values = written[key]
            number = next(unused_numbers)
            if random.random() < 0.5:
                values.append(number)
                accesses.append(("append" if lists else "w", key, number))
                if len(values) == 16:
                    keys[slot] = number
                    del written[key]
            elif lists:
                accesses.append(("r", key, values))
            else:
                accesses.append(("r", key, values[-1] if values else None))
        yield {"f": "txn", "value": tuple(accesses)}


MODELS: dict[str, Generator] = {
    "register": partial(register, values=None),
    "register-5-values": partial(register, values=5),
    "key-value": key_value,
    "queue": queue,
    "unordered-queue": unordered_queue,
    "stack": stack,
    "lock": lock,
    "set": growing_set,
    "set-removes": set_with_removes,
    "counter": counter,
    "bank": bank,
    "txn-lists": partial(transactions, lists=True),
    "txn-registers": partial(transactions, lists=False),
}


class Span(NamedTuple):
    """The client and the times of one operation."""

    effect: float
    client: int
    call: int
    end: int


def draw_spans(size: int) -> list[Span]:
    """Returns the spans of `size` operations, in the order in which they take effect."""
    random = Random(1)
    idle_since = [0] * CLIENTS
    spans = []
    for index in range(size):
        client = index % CLIENTS
        call = idle_since[client] + random.randint(1, 20)
        end = call + random.randint(10, 200)
        idle_since[client] = end
        spans.append(Span(random.uniform(call, end), client, call, end))
    return sorted(spans)


def to_json(value: object) -> str:
    """Writes a dictionary or a tuple without spaces, and a list with a space after each comma."""
    if isinstance(value, dict):
        return "{" + ",".join(f'"{key}":{to_json(item)}' for key, item in value.items()) + "}"
    if isinstance(value, tuple):
        return "[" + ",".join(map(to_json, value)) + "]"
    return json.dumps(value)


def write_history(path: Path, generator: Generator, spans: Sequence[Span]) -> None:
    operations = generator(Random(2), [span.client for span in spans])
    # An interrupted run must not leave a short history under the final name.
    unfinished = path.with_suffix(".unfinished")
    with unfinished.open("w") as file:
        for span, operation in zip(spans, operations, strict=True):
            times = {"process": span.client, "call": span.call, "return": span.end}
            print(to_json(times | operation), file=file)
    unfinished.rename(path)


def history_path(directory: Path, model: str, size: int) -> Path:
    return directory / f"{model}-{size}.jsonl"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="histories that it already has are kept")
    parser.add_argument("size", type=int, help="the number of operations")
    parser.add_argument("models", nargs="+", choices=MODELS, metavar="model")
    options = parser.parse_args()
    if options.size < CLIENTS:
        parser.error(f"a history needs at least {CLIENTS} operations, one for each client")

    options.directory.mkdir(parents=True, exist_ok=True)
    spans: list[Span] = []
    for model in options.models:
        path = history_path(options.directory, model, options.size)
        if not path.exists():
            spans = spans or draw_spans(options.size)
            write_history(path, MODELS[model], spans)


if __name__ == "__main__":
    main()
