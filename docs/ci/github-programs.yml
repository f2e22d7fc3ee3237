# GitHub Actions, for a repository with a protosim.toml: copy this file to
# .github/workflows/simulate.yml, and adapt the step that builds your programs.
#
# Set the variables PROTOSIM_GIT and PROTOSIM_REV of your repository to the address and a commit of
# protosim. A failure becomes an annotation, and its shrunk scenario is in the artifact.
name: simulate
on: [push, pull_request]
permissions:
  contents: read

jobs:
  sweep:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - id: cache
        uses: actions/cache@v4
        with: { path: ~/.cargo/bin/protosim, key: "protosim-${{ vars.PROTOSIM_REV }}" }
      - if: steps.cache.outputs.cache-hit != 'true'
        run: |
          rustup update --no-self-update stable
          cargo install protosim-cli --locked --git "${{ vars.PROTOSIM_GIT }}" --rev "${{ vars.PROTOSIM_REV }}"
      - name: Build or install the programs that protosim.toml names
        run: sudo apt-get update && sudo apt-get install --yes postgresql python3-psycopg2
      - run: protosim sweep --duration 5m --out "$RUNNER_TEMP/results"
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: results, path: "${{ runner.temp }}/results" }
