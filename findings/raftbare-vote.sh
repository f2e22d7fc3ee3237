#!/usr/bin/env bash
# raftbare 0.2.2: a server votes for a candidate whose log is longer but older.
#
# The Raft paper compares the terms of the last entries first (section 5.4.1): else a deposed leader
# with many entries that were never committed can win, and overwrite committed ones. This crate
# compares their places alone. Clients then lose acknowledged writes.
#
# Output seen:
#   own log ends at 3 in term 2, that of the candidate at 9 in term 1: voted_for = Some(NodeId(1))
set -euo pipefail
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
raftbare = "=0.2.2"
END
cat > src/main.rs <<'END'
use raftbare::{
    ClusterConfig, Log, LogEntries, LogEntry, LogIndex, LogPosition, Message, MessageHeader,
    MessageSeqNo, Node, NodeId, Term,
};

fn main() {
    let mut config = ClusterConfig::new();
    config.voters = (0..3).map(NodeId::new).collect();
    let entries = [LogEntry::Term(Term::new(1)), LogEntry::Command, LogEntry::Term(Term::new(2))];
    let log = Log::new(config, LogEntries::from_iter(LogPosition::ZERO, entries));
    let own = log.last_position();
    let mut voter = Node::restart(NodeId::new(0), Term::new(2), None, log);

    let last_position = LogPosition { term: Term::new(1), index: LogIndex::new(9) };
    let header =
        MessageHeader { from: NodeId::new(1), term: Term::new(3), seqno: MessageSeqNo::new(1) };
    voter.handle_message(Message::RequestVoteCall { header, last_position });
    println!(
        "own log ends at {} in term {}, that of the candidate at {} in term {}: voted_for = {:?}",
        own.index.get(),
        own.term.get(),
        last_position.index.get(),
        last_position.term.get(),
        voter.voted_for()
    );
}
END
observed=$(cargo run --quiet)
printf 'raftbare 0.2.2\nexpected: voted_for = None\nobserved: %s\n' "$observed"
[[ $observed == *"voted_for = Some(NodeId(1))" ]] ||
  { echo "The behaviour has changed."; exit 1; }
