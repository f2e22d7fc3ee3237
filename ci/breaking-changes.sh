#!/bin/bash
# Fails if a library has changed in a way that breaks users of the last release, and the version in
# Cargo.toml does not say so. The last release is the newest tag.
set -euo pipefail
cd "$(dirname "$0")/.."
if ! tag=$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null); then
  echo "This clone has no tag of a release to compare with. To get them: git fetch --tags"
  exit
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)

# Cargo takes two versions as compatible if they are equal up to their first number that is not 0.
series() { grep -oE '^(0\.)*[0-9]+' <<<"$1"; }
if [[ $(series "$version") != $(series "${tag#v}") ]]; then
  echo "Version $version may break users of $tag."
  exit
fi
cargo semver-checks --version >/dev/null 2>&1 || cargo install cargo-semver-checks --locked --quiet
cargo semver-checks --baseline-rev "$tag" -p linearizability -p protosim -p protosim-tokio \
  -p vsr-core -p vsr-node -p vsr-sim
