#!/usr/bin/env bash
# crdts 0.2.0 (npm): a set that was loaded from JSON ignores removals.
#
# `from` restores the elements, but not the index in which `remove` and `merge` look them up. So
# `remove` does nothing. A removal from another replica works only when the same state is merged a
# second time, although repeating a merge must not change a CRDT.
#
# Output seen:
#   ORSet: never loaded [], loaded [x], merged once [x], merged twice []
#   LWWSet: never loaded [], loaded [x], merged once [x], merged twice []
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v npm >/dev/null || { echo "needs Node.js with npm"; exit 2; }
npm install --silent --no-fund --no-audit --prefix "$work" crdts@0.2.0 || exit 2
cat > restore.mjs <<'END'
import { LWWSet, ORSet } from "crdts";

for (const Kind of [ORSet, LWWSet]) {
  const running = new Kind();
  running.add("x", 1);
  const saved = JSON.stringify(running);
  const loaded = Kind.from(JSON.parse(saved)), peer = Kind.from(JSON.parse(saved));
  running.remove("x", 2);
  loaded.remove("x", 2);
  const results = [`never loaded [${running.toArray()}]`, `loaded [${loaded.toArray()}]`];
  for (const times of ["once", "twice"]) {
    peer.merge(running);
    results.push(`merged ${times} [${peer.toArray()}]`);
  }
  console.log(`${Kind.name}: ${results.join(", ")}`);
}
END
observed=$(timeout 30 node restore.mjs)
printf 'crdts 0.2.0\nexpected: all sets are empty after the removal\nobserved:\n%s\n' "$observed"
same="never loaded [], loaded [x], merged once [x], merged twice []"
[ "$observed" = "ORSet: $same"$'\n'"LWWSet: $same" ] ||
  { echo "The behaviour has changed."; exit 1; }
