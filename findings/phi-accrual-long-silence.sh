#!/usr/bin/env bash
# phi-accrual-failure-detector 0.3.3 (PyPI): a peer that was silent for long can never come back.
#
# Phi is the logarithm of a probability, which underflows to 0 about 22 standard deviations after a
# heartbeat was due. The package is a port from the JVM, where that logarithm is infinite. In Python
# it raises ValueError. `heartbeat` computes phi before it stores the time, so it raises too, and
# the silence never ends. With the settings of the README, a heartbeat that is 0.5 s late is enough.
#
# Output seen:
#   0.1 s late: available False, heartbeat None, available True
#   0.5 s late: available ValueError, heartbeat ValueError, available ValueError
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv env
env/bin/pip --quiet --disable-pip-version-check install phi-accrual-failure-detector==0.3.3 ||
  exit 2
cat > silence.py <<'END'
from unittest.mock import patch

from phi_accrual_failure_detector import PhiAccrualFailureDetector

def attempt(call):
    try:
        return call()
    except ValueError:
        return "ValueError"

for late in 0.1, 0.5:
    detector = PhiAccrualFailureDetector(
        threshold=3, max_sample_size=1000, min_std_deviation_ms=10,
        acceptable_heartbeat_pause_ms=0, first_heartbeat_estimate_ms=1000,
    )
    with patch("time.time") as clock:
        for second in range(1200):  # Twenty minutes of punctual heartbeats.
            clock.return_value = second
            detector.heartbeat()
        clock.return_value = 1200 + late
        print(
            f"{late} s late: available {attempt(detector.is_available)},",
            f"heartbeat {attempt(detector.heartbeat)}, available {attempt(detector.is_available)}",
        )
END
# The wheel puts its modules into a directory whose name Python cannot import.
modules=$(echo env/lib/python*/site-packages/phi-accrual-failure-detector)
observed=$(PYTHONPATH=$modules env/bin/python silence.py)
printf 'phi-accrual-failure-detector 0.3.3\nexpected: False, None, True in both cases\n'
printf 'observed:\n%s\n' "$observed"
seen="0.1 s late: available False, heartbeat None, available True
0.5 s late: available ValueError, heartbeat ValueError, available ValueError"
[ "$observed" = "$seen" ] || { echo "The behaviour has changed."; exit 1; }
