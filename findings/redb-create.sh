#!/usr/bin/env bash
# redb 5.0.1: a process that is killed while it creates its database can never open it again.
#
# `Database::create` opens a database, or creates one if the file is missing or empty. It writes the
# first bytes of the file last, so a file without them is known to be incomplete. But the next call
# of `create` does not begin again: it refuses the file. Here, the process is killed at its first
# `fsync`. A service under a supervisor then fails at each start, until the file is deleted.
#
# Output seen:
#   Not a redb database: magic number mismatch
set -euo pipefail
command -v strace >/dev/null || { echo "needs strace"; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export CARGO_TARGET_DIR=$work/target CARGO_PROFILE_DEV_DEBUG=0
mkdir src
cat > Cargo.toml <<'END'
[package]
name = "finding"
edition = "2021"
[dependencies]
redb = "=5.0.1"
END
cat > src/main.rs <<'END'
fn main() {
    match redb::Database::create("database") {
        Ok(_) => println!("opened"),
        Err(error) => println!("{error}"),
    }
}
END
cargo build --quiet
calls=fsync,fdatasync,sync_file_range
strace -o trace -e trace="$calls" -e inject="$calls:signal=KILL:when=1" target/debug/finding || true
observed=$(target/debug/finding)
printf 'redb 5.0.1\nexpected: opened\nobserved: %s\n' "$observed"
[[ $observed == *"Not a redb database"* ]] || { echo "The behaviour has changed."; exit 1; }
