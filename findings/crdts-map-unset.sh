#!/usr/bin/env bash
# crdts 0.0.4 (PyPI): a last-writer-wins map diverges after a concurrent `set` and `unset`.
#
# Replica 1 sets a key while replica 2 unsets it, and each then applies the update of the other. A
# CRDT promises equal states for equal updates, whichever of the two wins. Here one replica has the
# value, and the other one has `None`. They agree only after exchanging their whole histories.
#
# Output seen:
#   after the updates:   {'key': None} and {'key': 'value'}
#   after the histories: {'key': None} and {'key': None}
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip --quiet --disable-pip-version-check install --target packages \
  crdts==0.0.4 packify==0.4.0 >install.log 2>&1 || { cat install.log; exit 2; }
cat > diverge.py <<'END'
from crdts import LWWMap, ScalarClock

one, two = (LWWMap(clock=ScalarClock(uuid=b"one shared map")) for _ in range(2))
from_one, from_two = one.set("key", "value", 1), two.unset("key", 2)
one.update(from_two)
two.update(from_one)
print(f"after the updates:   {one.read()} and {two.read()}")
from_one, from_two = one.history(), two.history()
for update in from_two:
    one.update(update)
for update in from_one:
    two.update(update)
print(f"after the histories: {one.read()} and {two.read()}")
END
observed=$(PYTHONPATH=packages python3 diverge.py)
printf 'crdts 0.0.4\nexpected: two equal maps\nobserved:\n%s\n' "$observed"
[[ "$observed" == "after the updates:   {'key': None} and {'key': 'value'}"* ]] ||
  { echo "The behaviour has changed."; exit 1; }
