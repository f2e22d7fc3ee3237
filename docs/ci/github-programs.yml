# GitHub Actions, for a repository with a protosim.toml: copy this file to
# .github/workflows/simulate.yml, and adapt the step that builds your programs.
#
# A failure becomes an annotation, and its shrunk scenario is in the artifact.
name: simulate
on: [push, pull_request]
permissions:
  contents: read
# Write the address and a commit of protosim here. The variables in your repository's settings would
# not work, because pull requests from forks do not get them.
env:
  PROTOSIM_GIT: https://example.com/protosim.git
  PROTOSIM_REV: COMMIT

jobs:
  sweep:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - id: cache
        uses: actions/cache/restore@v4
        with: { path: ~/.cargo/bin/protosim, key: "protosim-${{ env.PROTOSIM_REV }}" }
      - if: steps.cache.outputs.cache-hit != 'true'
        run: |
          rustup update --no-self-update stable
          cargo install protosim-cli --locked --git "$PROTOSIM_GIT" --rev "$PROTOSIM_REV"
      # The build is saved here, because `actions/cache` would save nothing after a failing sweep.
      - if: steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@v4
        with: { path: ~/.cargo/bin/protosim, key: "protosim-${{ env.PROTOSIM_REV }}" }
      - name: Build or install the programs that protosim.toml names
        run: sudo apt-get update && sudo apt-get install --yes postgresql python3-psycopg2
      - run: protosim sweep --duration 5m --out "$RUNNER_TEMP/results"
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: results, path: "${{ runner.temp }}/results" }
