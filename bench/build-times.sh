#!/usr/bin/env bash
# Compares the CPU time of the last commit with that of another one, each in a fresh clone.
# Usage: bench/build-times.sh COMMIT [main] [test] [install] [sweep]    (default: all four)
#
#   main      cargo run -p vsr-sim -- --seed 42 --replicas 5
#   test      cargo test --workspace: the build, the run, and their sum
#   install   cargo install of the protosim command
#   sweep     a release build of vsr-sim and vsr-kv, and sweeps with it
#
# The two sides take turns. Use an idle machine: other work inflates even CPU times.
set -euo pipefail
cd "$(dirname "$0")/.."
usage="usage: bench/build-times.sh COMMIT [main] [test] [install] [sweep]"
declare -A commits
commits[old]=$(git rev-parse --verify "${1:?$usage}")
commits[new]=$(git rev-parse HEAD)
benchmarks=${*:2}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# Each of these changes what Cargo builds. `CI` turns incremental compilation off.
unset CARGO_TARGET_DIR CARGO_INCREMENTAL RUSTC_WRAPPER CI
TIMEFORMAT='%U %S'

# report NAME COUNT: compares the sums of each side's last COUNT measurements.
report() {
  paste "$scratch"/{new,old}.times | tail -n "$2" | awk -v name="$1" '
    { new += $1 + $2; old += $3 + $4 }
    END { printf "%-14s %6.1f s against %6.1f s: %.2f\n", name, new, old, new / old }'
}

# compare NAME COMMAND...
compare() {
  for side in old new; do
    if ! (cd "$scratch/$side" && time "${@:2}" &>"$scratch/log") 2>>"$scratch/$side.times"; then
      tail -n 50 "$scratch/log" >&2
      echo "error: \`${*:2}\` fails at ${commits[$side]}" >&2
      exit 1
    fi
  done
  report "$1" 1
}

install_protosim() {
  local package=crates/protosim-cli
  # In older commits, the library's package has the command.
  [ -d $package ] || package=crates/protosim
  cargo install --locked --path $package --root target/installed
}

for side in old new; do
  git clone --quiet --no-checkout . "$scratch/$side"
  (cd "$scratch/$side" && git checkout --quiet "${commits[$side]}" && cargo fetch --quiet --locked)
done

for benchmark in ${benchmarks:-main test install sweep}; do
  rm -rf "$scratch"/{old,new}/target
  case $benchmark in
    main) compare "main job" cargo run -p vsr-sim -- --seed 42 --replicas 5 ;;
    test)
      compare "test build" cargo test --workspace --no-run
      compare "test run" cargo test --workspace
      report "test total" 2
      ;;
    install) compare install install_protosim ;;
    sweep)
      compare "release build" cargo build --release -p vsr-sim -p vsr-kv
      for profile in swarm swarm swarm mixed mixed mixed; do
        compare "sweep $profile" target/release/vsr-sim sweep --jobs 1 \
          --seeds 0..3000 --no-regressions --profile $profile
      done
      ;;
    *)
      echo "$usage" >&2
      exit 2
      ;;
  esac
done
