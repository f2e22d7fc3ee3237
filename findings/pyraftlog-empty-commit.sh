#!/usr/bin/env bash
# pyraftlog 3.0.0 (PyPI): the leader commits an entry that no follower has, without any fault.
#
# Two mistakes hide each other. The leader fails to build a message with entries, because it reads
# `__dict__` of a named tuple. It catches that error, and sends an empty message instead. The reply
# sets the follower's match index to its next index, which is one too many. So the entry counts as
# replicated, and the leader commits and applies it. A test that asks only the leader passes.
#
# Output seen:
#   leader: 1 entries, 1 committed, 1 applied; followers: 0 and 0 entries
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv env
# Later versions of pip reject the metadata of this package.
env/bin/pip --quiet --disable-pip-version-check install pip==24.0 || exit 2
env/bin/pip --quiet install pyraftlog==3.0.0 msgpack==1.1.0 2>install.log ||
  { cat install.log; exit 2; }
cat > commit.py <<'END'
import logging, time

from pyraftlog.node import NODE_MODE_ACTIVE, NODE_MODE_PASSIVE, Node
from pyraftlog.storage import Storage
from pyraftlog.transport import InMemoryTransport

logging.disable()
modes = {"a": NODE_MODE_ACTIVE, "b": NODE_MODE_PASSIVE, "c": NODE_MODE_PASSIVE}  # Only a campaigns.
leader, *followers = [Node(mode, name, list(modes), Storage()) for name, mode in modes.items()]
for node in *followers, leader:
    node.activate(InMemoryTransport())
while not leader.is_leader():
    time.sleep(0.1)
leader.append_entry("x")
time.sleep(3)
state = leader.state
print(
    f"leader: {len(state.log)} entries, {state.commit_index} committed,",
    f"{state.last_applied} applied; followers:",
    " and ".join(str(len(node.state.log)) for node in followers),
    "entries",
)
END
observed=$(timeout 30 env/bin/python commit.py)
printf 'pyraftlog 3.0.0\nexpected: a committed entry is on two nodes or more\n'
printf 'observed: %s\n' "$observed"
[ "$observed" = "leader: 1 entries, 1 committed, 1 applied; followers: 0 and 0 entries" ] ||
  { echo "The behaviour has changed."; exit 1; }
