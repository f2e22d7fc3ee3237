# shellcheck shell=sh
# Functions that write the OCI layout `image`. The directory `files` becomes the next layer.
set -e
umask 022
rm -rf image
mkdir -p image/blobs/sha256 files
layers='' digests=''

# Adds programs of the host, with their libraries.
programs() {
  for name; do
    # shellcheck disable=SC2046 # Each library is an argument.
    cp -L --parents "/bin/$name" $(ldd "/bin/$name" | grep -o '/[^ ]*') files
  done
}

digest() { sha256sum "$1" | cut -c-64; }

# Stores a file, and prints its descriptor.
blob() {
  printf '{"digest": "sha256:%s"}' "$(digest "$1")"
  mv "$1" "image/blobs/sha256/$(digest "$1")"
}

# Takes options for tar.
layer() {
  tar -cPf layer --sort=name --mtime=@0 --owner=0 --group=0 -C files "$@" .
  digests="$digests,\"sha256:$(digest layer)\""
  layers="$layers,$(blob layer)"
  rm -rf files/* files/.wh.*
}

# Takes the members of the settings.
commit() {
  printf '{"os": "linux", "architecture": "%s", "config": {%s}, "rootfs": {"diff_ids": [%s]}}' \
    "${architecture-$(uname -m | sed "s/x86_64/amd64/; s/aarch64/arm64/")}" "$1" "${digests#,}" >config
  printf '{"config": %s, "layers": [%s]}' "$(blob config)" "${layers#,}" >manifest
  printf '{"manifests": [%s]}' "$(blob manifest)" >image/index.json
}
