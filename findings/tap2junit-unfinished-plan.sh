#!/usr/bin/env bash
# tap2junit 0.2.0 (PyPI): a run that stops after one of three tests becomes a green report.
#
# The converter reports each planned test that is missing as an error, but it counts the assertions
# of subtests towards the outer plan. Both runs below raise an error after their first test. In the
# second, that test has two assertions, which take the place of the two tests that never ran.
#
# Output seen:
#   flat: 3 tests, 0 failures, 2 errors
#   nested: 3 tests, 0 failures, 0 errors
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
perl -MTest::More -e 1 2>/dev/null || { echo "needs Perl with Test::More"; exit 2; }
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  tap2junit==0.2.0 >install.log 2>&1 ||
  { cat install.log; exit 2; }
cat > cluster.t <<'END'
use Test::More tests => 3;
if ($ARGV[0] eq "flat") { pass "election" }
else { subtest election => sub { pass "one leader"; pass "one term" } }
die "no quorum\n";
pass "failover";
pass "recovery";
END
cat > scenario.py <<'END'
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

for form in "flat", "nested":
    run = subprocess.run(["perl", "cluster.t", form], capture_output=True)
    assert run.returncode != 0
    Path("run.tap").write_bytes(run.stdout)
    subprocess.check_call([sys.executable, "-m", "tap2junit", "-i", "run.tap", "-o", "run.xml"])
    counts = ElementTree.parse("run.xml").getroot().attrib
    print(form + ": {tests} tests, {failures} failures, {errors} errors".format(**counts))
END
observed=$(PYTHONPATH=packages timeout 60 python3 scenario.py)
printf 'tap2junit 0.2.0\nexpected: 2 errors both times\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"2 errors"*"nested: 3 tests, 0 failures, 0 errors" ]] ||
  { echo "The behaviour has changed."; exit 1; }
