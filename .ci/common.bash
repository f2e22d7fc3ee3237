# What all jobs share. Each job in .ci/jobs sources this file, and then runs in the repository's root.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# shellcheck disable=SC2034 # The jobs use it.
built=$target/debug
tools=$target/ci-tools
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export PATH=$PATH:$tools/bin INSTA_UPDATE=no XDG_CACHE_HOME=$scratch/cache PIP_NO_CACHE_DIR=1

step() {
  printf '\n-- %s (%ss)\n' "$1" "$SECONDS"
}

# Builds the executables with the profile and the features of the tests, which they then share.
build() {
  cargo build --workspace --locked --profile test --bins --example={forks,pair,raft}
}

# Installs the Debian packages that are missing.
install_debian() {
  local sudo=()
  [ "$EUID" = 0 ] || sudo=(sudo)
  if [ "$(dpkg-query --show --showformat '${db:Status-Status}\n' "$@" 2>&1 | sort -u)" != installed ]; then
    "${sudo[@]}" apt-get update -qq
    "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive \
      apt-get install -y -qq --no-install-recommends "$@" >/dev/null
  fi
}

# install_python COMMAND VERSION: installs the PyPI package of that name into the target directory.
install_python() {
  local prefix=$tools/$1-$2
  if [ ! -x "$prefix/bin/$1" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || install_debian python3-venv
    python3 -m venv "$prefix"
    "$prefix/bin/pip" --quiet --disable-pip-version-check install "$1==$2"
  fi
  # The pinned version wins over the machine's own, but the environment's Python must not.
  mkdir -p "$prefix/command"
  ln -sf "../bin/$1" "$prefix/command"
  PATH=$prefix/command:$PATH
}

# install_node PACKAGE VERSION: installs an npm package and its commands into the target directory.
install_node() {
  local prefix=$tools/${1##*/}-$2
  command -v node >/dev/null || install_debian nodejs
  if [ ! -f "$prefix/package-lock.json" ]; then
    command -v npm >/dev/null || install_debian npm
    npm install --prefix "$prefix" --loglevel error --no-audit --no-fund --ignore-scripts "$1@$2"
  fi
  PATH=$prefix/node_modules/.bin:$PATH
}

# Installs the Rust tools that are missing into the target directory. It compiles only those that it
# cannot get from conda-forge.
install_rust() {
  mkdir -p "$tools/bin"
  for tool in "$@"; do
    if command -v "$tool" >/dev/null; then
      continue
    elif micromamba create --yes --quiet --prefix "$tools/$tool" --channel conda-forge "$tool" \
      &>/dev/null; then
      ln -sf "../$tool/bin/$tool" "$tools/bin"
    else
      cargo install --locked --quiet --root "$tools" "$tool"
    fi
  done
}

# Adds the components of Rust that a minimal toolchain lacks.
install_components() {
  for component in "$@"; do
    cargo "${component#rust}" --version &>/dev/null || rustup component add "$component"
  done
}

# Every job may use the tools that the README lists for the tests.
for tool in curl git openssl python3; do
  command -v $tool >/dev/null || install_debian $tool
done
