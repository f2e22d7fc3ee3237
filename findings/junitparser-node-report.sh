#!/usr/bin/env bash
# junitparser 5.0.3 (PyPI): a failed test of Node.js 22.11.0 disappears from its JUnit report.
#
# The README says that `verify` exits with an error if any test case has failed. Node's test runner
# writes a test that is outside of `describe` directly below <testsuites>. junitparser looks only
# inside <testsuite>, and skips the rest without a warning. So `verify` accepts the report, and
# `merge` writes one without the failure, as does junit-merge 2.0.0 (npm).
#
# Output seen:
#   node: 1 failure, verify: exit code 0, junitparser merge: 0 failures, junit-merge: 0 failures
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Node.js"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge nodejs=22.11.0 \
  >install.log 2>&1 || { cat install.log; exit 2; }
export PATH=$work/env/bin:$PATH PYTHONPATH=packages
npm install --silent --no-fund --no-audit --prefix "$work" junit-merge@2.0.0 || exit 2
python3 -m pip --quiet --disable-pip-version-check install --target packages junitparser==5.0.3 \
  >install.log 2>&1 || { cat install.log; exit 2; }
cat > cluster.test.js <<'END'
const { describe, test } = require("node:test");
describe("election", () => { test("has one leader", () => {}); });
test("reads are linearizable", () => { throw new Error("stale read"); });
END
node --test --test-reporter=junit cluster.test.js > node.xml || true
code=0
python3 -m junitparser verify node.xml || code=$?
python3 -m junitparser merge node.xml python.xml
node_modules/.bin/junit-merge --out npm.xml node.xml
failures() { grep --quiet "has one leader" "$1" && grep --count "<failure" "$1" || true; }
observed="node: $(failures node.xml) failure, verify: exit code $code,"
observed+=" junitparser merge: $(failures python.xml) failures,"
observed+=" junit-merge: $(failures npm.xml) failures"
printf 'junitparser 5.0.3\nexpected: exit code 1, and 1 failure in each report\n'
printf 'observed: %s\n' "$observed"
[ "$observed" = "node: 1 failure, verify: exit code 0, junitparser merge: 0 failures,\
 junit-merge: 0 failures" ] || { echo "The behaviour has changed."; exit 1; }
