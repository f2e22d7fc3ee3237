#!/usr/bin/env bash
# Compares the CPU time of the last commit with that of another one, each in a fresh clone.
# Usage: bench/build-times.sh COMMIT [BENCHMARK...]    (default: all)
#
#   main      cargo run -p vsr-sim -- --seed 42 --replicas 5
#   test      cargo test --workspace: the build, the run, and their sum. Then a plain cargo test of
#             the last commit, against that sum
#   protocol  the first test of the protocol guide in a new package: its debug and release builds,
#             and a sweep with each
#   service   the first build of the test in the guide to VSR services
#   install   cargo install of the protosim command
#   sweep     a release build of vsr-sim and vsr-kv, and sweeps with it
#
# The two sides take turns. Use an idle machine: other work inflates even CPU times.
set -euo pipefail
cd "$(dirname "$0")/.."
usage="usage: bench/build-times.sh COMMIT [main] [test] [protocol] [service] [install] [sweep]"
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

# measure SIDE COMMAND...
measure() {
  if ! (cd "$scratch/$1" && time "${@:2}" &>"$scratch/log") 2>>"$scratch/$1.times"; then
    tail -n 50 "$scratch/log" >&2
    echo "error: \`${*:2}\` fails at ${commits[$1]}" >&2
    exit 1
  fi
}

# compare NAME COMMAND...
compare() {
  measure old "${@:2}"
  measure new "${@:2}"
  report "$1" 1
}

compare_tests() {
  compare "test build" cargo test --workspace --no-run
  compare "test run" cargo test --workspace
  report "test total" 2

  # The whole workspace of the last commit takes the place of the old side.
  tail -n 2 "$scratch/new.times" >>"$scratch/old.times"
  rm -rf "$scratch/new/target"
  measure new cargo test --no-run
  measure new cargo test
  report "plain test" 2
}

# blocks LANGUAGE COUNT FILE: prints the first code blocks of a language in a Markdown file.
blocks() {
  awk -v fence="\`\`\`$1" -v count="$2" \
    '/^```$/ { inside = 0 } inside; $0 == fence { inside = count-- > 0 }' "$3"
}

# create_packages GUIDE BLOCKS DEPENDENCIES: gives each side a package outside its checkout, with its
# guide's first BLOCKS blocks of Rust, and the lines that the guide adds to the manifest.
# ADDRESS in the dependencies stands for the checkout.
create_packages() {
  for side in old new; do
    local package=$scratch/$side-user guide=$scratch/$side/docs/$1
    local address="git = \"file://$scratch/$side\", rev = \"${commits[$side]}\""
    cargo new --quiet --vcs none "$package"
    { echo "${3//ADDRESS/$address}" && blocks toml 1 "$guide"; } >>"$package/Cargo.toml"
    blocks rust "$2" "$guide" >"$package/src/main.rs"
    (cd "$package" && cargo fetch --quiet)
  done
}

# Runs a command in the package that belongs to the current checkout.
in_package() {
  (cd "$PWD-user" && "$@")
}

compare_protocol() {
  create_packages guides/rust-protocol.md 2 'protosim = { ADDRESS, default-features = false }'
  compare "debug build" in_package cargo test --no-run
  compare "release build" in_package cargo test --no-run --release

  # The guide's server has a bug, which would end a sweep early. It passes if all answers are 0.
  sed -i 's/answer(request, self.0)/answer(request, 0)/; s/^\( *\)\*value$/\10/' \
    "$scratch"/{old,new}-user/src/main.rs
  for side in old new; do
    (cd "$scratch/$side-user" && cargo test --quiet --no-run && cargo test --quiet --no-run --release)
  done 2>/dev/null
  for _ in 1 2 3; do
    compare "debug sweep" in_package env PROTOSIM_SEED=0..500 cargo test
    compare "release sweep" in_package env PROTOSIM_SEED=0..10000 cargo test --release
  done
}

compare_service() {
  create_packages vsr/state-machine.md 1 'serde = { version = "1", features = ["derive"] }
vsr-node = { ADDRESS, features = ["cli"] }
[dev-dependencies]
vsr-sim = { ADDRESS }'
  compare "service build" in_package cargo test --no-run
}

for side in old new; do
  git clone --quiet --no-checkout . "$scratch/$side"
  (cd "$scratch/$side" && git checkout --quiet "${commits[$side]}" && cargo fetch --quiet --locked)
done

for benchmark in ${benchmarks:-main test protocol service install sweep}; do
  rm -rf "$scratch"/{old,new}{/target,-user}
  case $benchmark in
    main) compare "main job" cargo run -p vsr-sim -- --seed 42 --replicas 5 ;;
    test) compare_tests ;;
    protocol) compare_protocol ;;
    service) compare_service ;;
    install) compare install cargo install --locked --path crates/protosim-cli --root target/bin ;;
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
