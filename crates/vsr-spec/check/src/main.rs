//! Checks small clusters exhaustively with Stateright, and prints a counterexample if there is one.
//!
//! ```sh
//! cargo run --release                # all clusters
//! cargo run --release -- removals    # those with these names
//! ```

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it simulates nothing")]

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model, Path, Property};
use vsr_spec::{Action, Bounds, Cluster, State, Voter};

/// The clusters to check. Each one has its own bounds, because all features together would have too
/// many states.
fn clusters() -> Vec<(&'static str, Cluster, Bounds)> {
    let members = |count| (0..count).map(|replica| Voter { replica, disk: 0 }).collect();
    let founded = |size, count| Cluster::founded(size, members(count));
    let bounds = |view, entries| Bounds { view, entries, removals: 0, lost_disks: 0 };
    vec![
        ("founding", Cluster::new(3, members(3)), bounds(2, 2)),
        ("view-changes", founded(3, 3), bounds(3, 2)),
        ("long-logs", founded(3, 3), bounds(2, 4)),
        ("one-to-two", founded(2, 1), bounds(3, 4)),
        ("two-to-three", founded(3, 2), bounds(2, 3)),
        ("three-to-four", founded(4, 3), bounds(2, 1)),
        ("removals", founded(3, 3), Bounds { removals: 2, ..bounds(2, 3) }),
        ("four-with-removals", founded(4, 4), Bounds { removals: 2, ..bounds(1, 3) }),
        ("lost-disk", founded(3, 3), Bounds { lost_disks: 1, ..bounds(2, 2) }),
    ]
}

struct Vsr {
    start: State,
    /// The cores that are known to recover. Many states have the same ones.
    recovered: Mutex<BTreeSet<Cluster>>,
}

impl Vsr {
    /// A core that cannot recover.
    fn stuck_core(&self, state: &State) -> Option<Cluster> {
        let recovered = || self.recovered.lock().expect("no thread has panicked");
        for core in state.cluster.cores() {
            if recovered().contains(&core) {
                continue;
            }
            if !core.clone().recovers() {
                return Some(core);
            }
            recovered().insert(core);
        }
        None
    }
}

impl Model for Vsr {
    type State = State;
    type Action = (usize, Action);

    fn init_states(&self) -> Vec<State> {
        vec![self.start.clone()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        actions.extend(state.actions());
    }

    fn next_state(&self, state: &State, (index, action): Self::Action) -> Option<State> {
        state.after(index, &action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("agreement", |_, state: &State| state.cluster.has_agreement()),
            Property::always("committed entries are kept", |_, state: &State| {
                state.cluster.keeps_committed_entries()
            }),
            Property::always("one log per view", |_, state: &State| {
                state.cluster.has_one_log_per_view()
            }),
            Property::always("recovery stays possible", |model: &Self, state| {
                model.stuck_core(state).is_none()
            }),
        ]
    }
}

fn print_counterexample(model: &Vsr, property: &str, path: Path<State, (usize, Action)>) {
    println!("\nThese steps violate \"{property}\":\n");
    let last = path.last_state().clone();
    for (index, action) in path.into_actions() {
        println!("  r{index} {action:?}");
    }
    if let Some(core) = model.stuck_core(&last) {
        let running = Vec::from_iter(core.running().map(|it| format!("r{}", it.voter.replica)));
        println!("\nAll messages are then lost, and {} cannot recover.", running.join(", "));
    }
}

fn main() -> ExitCode {
    let names = Vec::from_iter(std::env::args().skip(1));
    let mut clusters = clusters();
    let known = Vec::from_iter(clusters.iter().map(|(name, ..)| *name));
    if let Some(unknown) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("error: there is no cluster `{unknown}`. Choose from: {}", known.join(", "));
        return ExitCode::from(2);
    }
    clusters.retain(|(name, ..)| names.is_empty() || names.iter().any(|wanted| wanted == name));

    for (name, cluster, left) in clusters {
        let began = Instant::now();
        let model = Vsr { start: State { cluster, left }, recovered: Mutex::default() };
        // With one thread, the search is strictly breadth-first, and its counts are repeatable.
        let checker = model.checker().finish_when(HasDiscoveries::Any).spawn_bfs().join();
        let states = checker.unique_state_count();
        let seconds = began.elapsed().as_secs_f32();
        println!("{name}: {states} states in {seconds:.1} s");
        let shortest = checker
            .discoveries()
            .into_iter()
            .min_by_key(|(property, path)| (path.clone().into_actions().len(), *property));
        if let Some((property, path)) = shortest {
            print_counterexample(checker.model(), property, path);
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
