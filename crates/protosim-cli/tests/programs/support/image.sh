# shellcheck shell=sh
# Functions that write the OCI layout `image`. The directory `files` becomes the next layer.
set -e
umask 022
rm -rf image
mkdir -p image/blobs/sha256 files
layers='' digests=''

# Adds programs of the host, with their libraries.
programs() {
  paths=$(printf '/bin/%s\n' "$@")
  # shellcheck disable=SC2046,SC2086 # Each program and each library is an argument.
  cp -L --parents $paths $(ldd $paths | grep -o '\s/[^ ]*' | sort -u) files
}

digest() { sha256sum "$1" | cut -c-64; }

# Stores a file, and prints its descriptor.
blob() {
  sum=$(digest "$1")
  printf '{"digest": "sha256:%s"}' "$sum"
  mv "$1" "image/blobs/sha256/$sum"
}

# Takes options for tar.
layer() {
  tar -cPf layer --sort=name --mtime=@0 --owner=0 --group=0 -C files "$@" .
  descriptor=$(blob layer)
  layers="$layers,$descriptor"
  # The layer is not compressed, so its contents have the digest of its blob.
  digests="$digests,$(echo "$descriptor" | grep -o '"sha256:.*"')"
  rm -rf files/* files/.wh.*
}

# Takes the members of the settings.
commit() {
  printf '{"os": "linux", "architecture": "%s", "config": {%s}, "rootfs": {"diff_ids": [%s]}}' \
    "${architecture-$(uname -m | sed "s/x86_64/amd64/; s/aarch64/arm64/")}" "$1" "${digests#,}" >config
  printf '{"config": %s, "layers": [%s]}' "$(blob config)" "${layers#,}" >manifest
  printf '{"manifests": [%s]}' "$(blob manifest)" >image/index.json
}
