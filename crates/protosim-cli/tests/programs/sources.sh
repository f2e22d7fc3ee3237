# shellcheck shell=sh
# Runs one image of Buildah from each kind of source. The directory `files` has its files.
set -ex
export CONTAINERS_STORAGE_CONF="$PWD/storage.conf" BUILDAH_ISOLATION=chroot DOCKER_CONFIG="$PWD"
echo {} >config.json
runtime=$(mktemp -d)
printf '[storage]\ndriver="vfs"\ngraphroot="%s/store"\nrunroot="%s"\n' "$PWD" "$runtime" \
  >storage.conf

# A Docker daemon on this computer must not take part.
mkdir tools
for tool in buildah skopeo newuidmap newgidmap; do
  if path=$(command -v $tool); then ln -s "$path" tools; fi
done

# expect IMAGE OUTPUT
expect() {
  PATH=$PWD/tools $PROTOSIM run --seed 0 --profile calm --logs - --set image="$1" \
    >output 2>&1 || true
  grep "$2" output || { cat output; exit 1; }
}

runs() {
  rm -rf "$XDG_CACHE_HOME"
  expect "$1" 'box hello'
}

printf 'FROM scratch\nCOPY files /\nCMD ["echo", "hello"]\n' >Dockerfile
buildah build --quiet --tag greeter .
runs greeter
for target in oci:layout:v1 oci-archive:oci.tar docker-archive:docker.tar:greeter; do
  buildah push --quiet greeter $target
  runs $target
done
buildah push --quiet --compression-format zstd greeter oci:zstd
runs oci:zstd

/usr/bin/python3 -Wignore -c 'import crypt as c; print("me:" + c.crypt("pw", c.mksalt(c.METHOD_BLOWFISH, rounds=16)))' >users
cat >registry.yml <<END
version: 0.1
storage: {filesystem: {rootdirectory: "$PWD/registry"}}
http: {addr: "127.0.0.1:0"}
auth: {htpasswd: {realm: test, path: users}}
END
docker-registry serve registry.yml >registry.log 2>&1 &
registry=$!
trap 'kill $registry || true; rm -rf "$runtime"' EXIT
until host=$(grep -om1 '127.0.0.1:[0-9]*' registry.log); do kill -0 $!; sleep 0.1; done
buildah manifest create both >/dev/null
foreign=$(buildah commit --quiet "$(buildah from --arch s390x scratch)")
buildah manifest add both "$foreign" --arch s390x
push="buildah manifest push --quiet --all --tls-verify=false --creds me:pw --digestfile digest both"
$push "docker://$host/app:foreign"
buildah manifest add both greeter
$push "docker://$host/app:v1"
buildah rm --all
buildah rmi --all --force

expect "$host/app:v1" 'authentication required'
printf '{"auths": {"https://%s": {"auth": "%s"}}}' "$host" "$(printf me:pw | base64)" >config.json
expect "$host/app:foreign" 'no image found'
runs "$host/app:v1@$(cat digest)"

# Without an engine, Skopeo pulls. This time, a credential helper has the password.
rm tools/buildah
printf '#!/bin/sh\necho %s\n' "'"'{"Username": "me", "Secret": "pw"}'"'" >tools/docker-credential-me
chmod +x tools/docker-credential-me
printf '{"credHelpers": {"%s": "me"}}' "$host" >config.json
expect "$host/app:v2" 'manifest unknown'
runs "$host/app:v1"

kill $!
wait
expect "$host/app:v1" 'box hello'
rm tools/skopeo
expect "$host/app:v3" 'a pull needs'
