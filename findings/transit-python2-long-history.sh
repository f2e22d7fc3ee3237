#!/usr/bin/env bash
# transit-python2 0.8.321 (PyPI): in a long history, operations get other types and keys.
#
# Transit, a format for the data of Clojure, replaces a repeated keyword with its position in a
# cache, which starts again after 1,936 entries. The reader for Python keeps the old entries, so
# later positions name the wrong keywords, without an error. Here transit-js writes an invocation
# and a completion for each key, and reads its own file correctly.
#
# Output seen:
#   1900 keys, the last two events: invoke k1899, ok k1899
#   2000 keys, the last two events: fail k1999, ok k69
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --ignore-scripts --prefix "$work" \
  transit-js@0.8.874 || exit 2
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  transit-python2==0.8.321 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > write.js <<'END'
const assert = require("node:assert");
const fs = require("node:fs");
const transit = require("transit-js");
for (const keys of [1900, 2000]) {
  const history = [];
  for (let key = 0; key < keys; key++)
    for (const type of ["invoke", key % 2 ? "ok" : "fail"])
      history.push(transit.map(["type", type, "key", `k${key}`].map(transit.keyword)));
  const text = transit.writer("json").write(history);
  assert(transit.equals(transit.reader("json").read(text), history));
  fs.writeFileSync(`${keys}.json`, text);
}
END
cat > scenario.py <<'END'
from transit.reader import Reader
from transit.transit_types import Keyword

for keys in 1900, 2000:
    with open(f"{keys}.json") as file:
        history = Reader("json").read(file)
    last = [f"{op[Keyword('type')]} {op[Keyword('key')]}" for op in history[-2:]]
    print(f"{keys} keys, the last two events: {', '.join(last)}")
END
node write.js
observed=$(PYTHONPATH=packages timeout 60 python3 scenario.py)
printf 'transit-python2 0.8.321\nexpected: invoke k1999, ok k1999\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"invoke k1899, ok k1899"*"fail k1999, ok k69" ]] ||
  { echo "The behaviour has changed."; exit 1; }
