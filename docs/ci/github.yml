# GitHub Actions: copy this file to .github/workflows/simulate.yml.
#
# Each push gets five minutes, which are divided among all kinds of faults. Each night, eight
# machines continue a guided search. A failure becomes an annotation with its shrunk scenario. Commit scenarios
# that you want to keep: each sweep replays them first. A report names their directory after `keep`.
#
# `SIMULATE` runs your program that ends with `.main()`. In a workspace, add its `-p` or
# `--example`. Commit `Cargo.lock`, and depend on protosim by a git address that the runners can
# reach: they don't have your clone.
name: simulate
on:
  push:
  schedule:
    - cron: "0 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  SIMULATE: cargo run --release --locked --
  # A cache cannot be replaced, so each attempt needs a key of its own.
  CORPUS_KEY: corpus-${{ github.run_id }}-${{ github.run_attempt }}

jobs:
  push:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup update --no-self-update stable
      - uses: Swatinem/rust-cache@v2
        with: { cache-on-failure: true }
      - run: $SIMULATE sweep --duration 5m --out results
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: results, path: results }

  # A seed must run in the same way on every processor.
  hashes:
    if: github.event_name == 'push'
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 30
    strategy:
      matrix:
        machine: [ubuntu-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v4
      - run: rustup update --no-self-update stable
      - uses: Swatinem/rust-cache@v2
        with: { cache-on-failure: true }
      - run: $SIMULATE hashes --seeds 0..200 > ${{ matrix.machine }}.txt
      - uses: actions/upload-artifact@v4
        with: { name: "hashes-${{ matrix.machine }}", path: "${{ matrix.machine }}.txt" }

  compare:
    needs: hashes
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/download-artifact@v4
        with: { pattern: "hashes-*", merge-multiple: true }
      - run: diff ubuntu-latest.txt ubuntu-24.04-arm.txt

  night:
    if: github.event_name != 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 330
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@v4
      - run: rustup update --no-self-update stable
      - uses: Swatinem/rust-cache@v2
        with: { cache-on-failure: true }
      # The search continues from the corpus of the last night.
      - uses: actions/cache/restore@v4
        with: { path: corpus, key: "${{ env.CORPUS_KEY }}", restore-keys: corpus- }
      # The exit codes 10 to 30 are results, which the next job reports. Any other one is an error.
      - run: |
          $SIMULATE sweep --partition slice:${{ matrix.shard }}/${{ strategy.job-total }} \
            --duration 5h --corpus corpus --out results ||
            { code=$?; [ $code -ge 10 ] && [ $code -le 30 ] || exit $code; }
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: "shard-${{ matrix.shard }}", path: results }

  merge:
    needs: night
    if: always() && github.event_name != 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup update --no-self-update stable
      - uses: Swatinem/rust-cache@v2
        with: { cache-on-failure: true }
      - uses: actions/download-artifact@v4
        with: { pattern: "shard-*", path: shards }
      - run: $SIMULATE merge shards/*/ --corpus corpus --out results
      - uses: actions/cache/save@v4
        if: always()
        with: { path: corpus, key: "${{ env.CORPUS_KEY }}" }
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: results, path: results }
