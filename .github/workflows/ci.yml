# The checks are the scripts in .ci/jobs, so that they are the same here and on your machine.
# Each push runs those of the gate. Each night runs all, with ten minutes for each fuzz target.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    env:
      ALL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        shell: bash
        run: |
          if $ALL; then set -- --all; fi
          jobs=$(.ci/run --list "$@" | jq --raw-input --null-input --compact-output '[inputs / " " | first]')
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.job }}
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    # The jobs install Debian 12's servers. Buildah and `unshare` need the privileges.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged
    env:
      FUZZ_SECONDS: 600
      SEARCH_SECONDS: 3600
    steps:
      - uses: actions/checkout@v4
        # The job `upgrade` builds a released commit, and `lint` looks for commits in the manual.
        with: { fetch-depth: "${{ (matrix.job == 'upgrade' || matrix.job == 'lint') && '0' || '1' }}" }
      - run: git config --global --add safe.directory "$PWD"
      # With it, the jobs download their Rust tools instead of compiling them.
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - uses: Swatinem/rust-cache@v2
        with: { key: "${{ matrix.job }}" }
      - uses: actions/cache@v4
        if: matrix.job == 'vsr-guided'
        with: { path: target/vsr-sim/corpus, key: "corpus-${{ github.run_id }}", restore-keys: corpus- }
      - run: .ci/jobs/${{ matrix.job }}
      - uses: actions/upload-artifact@v4
        if: failure() && matrix.job == 'vsr-guided'
        with: { name: vsr-guided, path: target/vsr-sim/runs }
      - uses: actions/upload-artifact@v4
        if: failure() && matrix.job == 'fuzz'
        with: { name: fuzz-artifacts, path: fuzz/artifacts }
