#!/usr/bin/env bash
# nque 1.0.2 (PyPI): raising the capacity of a persistent queue makes its items disappear.
#
# An operator who sees a full queue raises `items_count_max` and restarts the service. The keys of
# the items are padded to the digits of that number, which the file does not record. Above the
# default of 1,000 they get a fourth digit, so the queue looks empty. It accepts new items, but
# never delivers them either, because its head still points to an old one. No call reports an error.
#
# Output seen:
#   capacity 1000: [b'a', b'b']; capacity 2000: []; after another put: []
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv env
env/bin/pip --quiet --disable-pip-version-check install nque==1.0.2 || exit 2
run() { # Each call is a new process, with this capacity.
  env/bin/python -c "import nque; queue = nque.FifoBasicQueueLmdb('queue', $1); $2"
}
run 1000 "queue.put([b'a', b'b'])"
observed="capacity 1000: $(run 1000 'print(queue.get(10))');"
observed+=" capacity 2000: $(run 2000 'print(queue.pop(10))');"
observed+=" after another put: $(run 2000 "queue.put([b'c']); print(queue.pop(10))")"
printf 'nque 1.0.2\nexpected: all items, or an error at the start\nobserved: %s\n' "$observed"
[ "$observed" = "capacity 1000: [b'a', b'b']; capacity 2000: []; after another put: []" ] ||
  { echo "The behaviour has changed."; exit 1; }
