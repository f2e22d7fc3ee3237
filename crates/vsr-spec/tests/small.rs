//! A search that is small enough for every commit. `.ci/jobs/specification` runs the real ones.

use std::collections::BTreeSet;

use vsr_spec::{Action, Bounds, Cluster, Entry, Messages, Standing, State, Voter};

fn founded(size: usize, members: usize) -> Cluster {
    Cluster::founded(size, (0..members).map(|replica| Voter { replica, disk: 0 }).collect())
}

#[test]
fn cluster_that_grows_during_a_view_change_is_safe_and_recovers() {
    let left = Bounds { view: 1, entries: 2, ..Bounds::default() };
    let mut open = vec![State { cluster: founded(2, 1), left }];
    let mut seen = BTreeSet::new();
    while let Some(state) = open.pop() {
        let cluster = &state.cluster;
        if !seen.insert(cluster.clone()) {
            continue;
        }
        assert!(cluster.has_agreement() && cluster.keeps_committed_entries(), "{cluster:?}");
        assert!(cluster.has_one_log_per_view(), "{cluster:?}");
        assert!(cluster.cores().all(Cluster::recovers), "{cluster:?}");
        open.extend(state.actions().filter_map(|(index, action)| state.after(index, &action)));
    }
    let has_grown_and_leads = |cluster: &Cluster| {
        let newcomer = cluster.replica(1);
        newcomer.standing == Standing::Member && newcomer.prepared.is_some()
    };
    assert!(seen.iter().any(has_grown_and_leads));
}

#[test]
fn cluster_that_has_lost_two_of_three_disks_need_not_recover() {
    let mut cluster = founded(3, 3);
    cluster.step(1, &Action::ReplaceDisk(1)).unwrap();
    assert!(cluster.clone().recovers());
    cluster.step(2, &Action::ReplaceDisk(1)).unwrap();
    assert_eq!(cluster.cores().count(), 0);
    assert!(!cluster.recovers());
}

#[test]
fn primary_counts_only_the_acknowledgements_that_it_has_received() {
    let mut cluster = founded(3, 3);
    let log = cluster.committed_log().with(0, Entry::Request(0));
    cluster.step(0, &Action::Prepare(log.clone())).unwrap();
    cluster.step(0, &Action::Append(log.clone())).unwrap();
    cluster.step(1, &Action::Append(log.clone())).unwrap();

    let before = cluster.clone();
    let commit = Action::Commit(log.clone());
    let mut received = Messages::default();
    assert!(cluster.step_with_received(0, &commit, &mut received).is_err());
    assert_eq!(cluster, before);

    received.acknowledgements.insert(cluster.replica(1).voter, log.clone());
    cluster.step_with_received(0, &commit, &mut received).unwrap();
    assert!(cluster.is_committed(&log));
}

#[test]
fn long_log_is_dropped_without_recursion() {
    let mut log = founded(1, 1).committed_log().clone();
    for request in 0..200_000 {
        log = log.with(0, Entry::Request(request));
    }
    assert_eq!(log.length(), 200_000);
}
