#!/usr/bin/env bash
# itf-py 0.5.0 (PyPI): in a trace of Quint 0.35.0, a `Commit` equals an `Abort`.
#
# The library reads traces of model checkers, so that a test can compare them with the real system.
# It turns each variant into a named tuple, and tuples compare by their fields, not by their class.
# So variants with equal records are equal. A set of messages loses members, and an assertion that
# the decision has not changed holds although it has.
#
# Output seen:
#   messages in the file: 3, after parsing: 1; Commit == Abort: True
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --prefix "$work" @informalsystems/quint@0.35.0 || exit 2
python3 -m venv env
env/bin/pip --quiet --disable-pip-version-check install itf-py==0.5.0 || exit 2
cat > cluster.qnt <<'END'
module cluster {
  type Id = { txn: int }
  type Message = Prepare(Id) | Commit(Id) | Abort(Id)
  pure val id = { txn: 1 }
  var sent: Set[Message]
  var decision: Message
  action init = all { sent' = Set(), decision' = Abort(id) }
  action step = all { sent' = Set(Prepare(id), Commit(id), Abort(id)), decision' = Commit(id) }
}
END
node_modules/.bin/quint run cluster.qnt --backend=typescript --max-samples=1 --max-steps=1 \
  --out-itf=trace.json >/dev/null
cat > read.py <<'END'
import json

from itf_py import trace_from_json

raw = json.load(open("trace.json"))
before, after = (state.values for state in trace_from_json(raw).states)
names = [type(state["decision"]).__name__ for state in (after, before)]
print(
    f"messages in the file: {len(raw['states'][1]['sent']['#set'])},",
    f"after parsing: {len(after['sent'])};",
    f"{' == '.join(names)}: {after['decision'] == before['decision']}",
)
END
observed=$(env/bin/python read.py)
printf 'itf-py 0.5.0\nexpected: 3 messages, and different decisions\nobserved: %s\n' "$observed"
[ "$observed" = "messages in the file: 3, after parsing: 1; Commit == Abort: True" ] ||
  { echo "The behaviour has changed."; exit 1; }
