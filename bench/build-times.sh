#!/usr/bin/env bash
# Compares the last commit with another one: the CPU time of a clean release build, and of sweeps.
# Usage: bench/build-times.sh COMMIT
# Both sides run at the same time, so that they meet the same load. Sweeps even share one core.
set -euo pipefail
cd "$(dirname "$0")/.."
other=$(git rev-parse --verify "${1:?usage: bench/build-times.sh COMMIT}")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
unset CARGO_TARGET_DIR
TIMEFORMAT='%U %S'

# compare NAME COMMAND...
compare() {
  local jobs=()
  for side in "$other" HEAD; do
    (cd "$scratch/$side" && time "${@:2}" >/dev/null 2>&3) \
      3> >(grep -v ' seeds, 0 failed$' >&2) 2>"$scratch/$side.time" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  paste "$scratch/HEAD.time" "$scratch/$other.time" | awk -v name="$1" '{
    printf "%-14s %6.1f s against %6.1f s: %.2f\n", name, $1 + $2, $3 + $4, ($1 + $2) / ($3 + $4)
  }'
}

for side in "$other" HEAD; do
  git archive --prefix "$side/" "$side" | tar -x -C "$scratch"
  (cd "$scratch/$side" && cargo fetch --quiet --locked)
done
compare build cargo build --quiet --jobs 1 --release -p vsr-sim -p vsr-kv
core=$(taskset -cp $$ | grep -oE '[0-9]+$')
for profile in swarm swarm swarm mixed mixed mixed; do
  compare "sweep $profile" taskset -c "$core" target/release/vsr-sim sweep --jobs 1 \
    --seeds 0..3000 --no-regressions --profile $profile
done
