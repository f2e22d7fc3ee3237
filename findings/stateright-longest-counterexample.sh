#!/usr/bin/env bash
# Stateright 0.31.0: a breadth-first search can report the longest counterexample.
#
# Its documentation says that a single-threaded `spawn_bfs` finds the shortest path to each
# discovery. That holds for a model with one property. If another property is still open, the search
# goes on, and each later violation replaces the path that it has found first.
#
# Output seen:
#   alone: 3 steps, beside a property that holds: 100 steps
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
stateright = "=0.31.0"
END
cat > src/main.rs <<'END'
use stateright::{Checker, Model, Property};

/// Counts from 0 to 100.
struct Counter {
    has_second_property: bool,
}

impl Model for Counter {
    type State = u8;
    type Action = ();

    fn init_states(&self) -> Vec<u8> {
        vec![0]
    }

    fn actions(&self, _: &u8, actions: &mut Vec<()>) {
        actions.push(());
    }

    fn next_state(&self, count: &u8, (): ()) -> Option<u8> {
        (*count < 100).then_some(count + 1)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![Property::always("below 3", |_, count: &u8| *count < 3)];
        if self.has_second_property {
            properties.push(Property::always("at most 100", |_, count: &u8| *count <= 100));
        }
        properties
    }
}

fn steps(has_second_property: bool) -> usize {
    let checker = Counter { has_second_property }.checker().spawn_bfs().join();
    checker.discovery("below 3").unwrap().into_actions().len()
}

fn main() {
    println!("alone: {} steps, beside a property that holds: {} steps", steps(false), steps(true));
}
END
observed=$(cargo run --quiet)
printf 'stateright 0.31.0\nexpected: 3 steps in both cases\nobserved: %s\n' "$observed"
[ "$observed" = "alone: 3 steps, beside a property that holds: 100 steps" ] ||
  { echo "The behaviour has changed."; exit 1; }
