//! Runs each scenario in `scenarios/`, checks its outcome, and compares its trace with the
//! snapshot.
//!
//! Review a changed trace like code: it must still show what the scenario describes.
//! `vsr_tests::mutants::scenario_mutants` lists the planted bugs that each scenario catches, and
//! `cargo run -p vsr-tests --bin mutants -- scenarios` tries them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use protosim_engine::engine::Time;
use protosim_engine::run::{Listener, Notice};
use protosim_engine::sut::Runner as _;
use protosim_harness::report::transcript::Transcript;
use vsr_core::io::{Event as ReplicaEvent, Ignored};
use vsr_sim::cluster::event::Event;
use vsr_sim::scenario;
use vsr_sim::scenario::Action;
use vsr_sim::scenario::Scenario;
use vsr_sim::scenario::run::Runner;
use vsr_tests::mutants::{Patch, scenario_mutants, workspace};

/// The longest trace, in lines. A longer one should be two scenarios.
const LINES_MAX: usize = 130;

/// Each scenario is a test in a module named after its directory.
macro_rules! scenarios {
    ($($directory:ident: $($name:ident)*;)*) => {
        $(mod $directory {
            $(#[test]
            fn $name() {
                super::tell(stringify!($directory), stringify!($name));
            })*
        })*

        const SCENARIOS: &[(&str, &str)] = &[$($((stringify!($directory), stringify!($name)),)*)*];
    };
}

scenarios! {
    checkpoint:
        reports_only_durable_checkpoints
        interrupted_checkpoint_keeps_the_previous_one
        fetched_checkpoint_replaces_the_state
        full_restart_executes_nothing_twice
        corrupt_checkpoint_is_fetched
        checkpoint_is_read_again_after_an_error
        log_waits_for_a_quorum_of_checkpoints
        two_corrupt_checkpoints_complete_each_other;
    membership:
        accepted_disk_is_learned_from_another_replica
        acknowledgement_of_a_lost_disk_is_ignored
        new_disk_does_not_vote_yet
        new_disk_joins_through_the_log
        promise_of_a_lost_disk_is_dropped
        removal_needs_a_majority_of_the_old_members
        removal_waits_for_earlier_operations
        removal_names_a_disk
        joining_replica_waits_for_the_view_to_start
        leaving_replica_does_not_take_over
        removed_replicas_are_not_needed
        accepted_disk_survives_a_power_loss
        joining_replica_asks_the_only_member
        later_member_supplies_an_old_checkpoint
        leaving_replica_still_supplies_data
        new_member_has_time_to_reply
        removal_needs_members_that_can_store
        old_copy_does_not_catch_up_unnoticed
        old_copy_of_a_joining_disk_joins_again
        removed_replica_gets_no_turn
        first_operation_waits_for_a_quorum;
    normal:
        commits_in_log_order
        primary_without_replies_steps_down
        equally_slow_disks_do_not_change_the_view
        hung_disk_is_noticed_without_a_new_request
        full_pipeline_queues_requests
        gap_is_repaired_before_execution
        idle_cluster_keeps_its_view
        heartbeat_reveals_a_missed_operation
        lost_acknowledgement_is_repeated
        lost_prepare_is_resent
        executes_only_durable_operations
        commits_only_with_quorum
        primary_with_a_hung_disk_steps_down
        primary_with_a_hung_disk_does_not_count_itself
        slow_disks_do_not_keep_out_a_new_primary
        primary_without_acknowledgements_steps_down
        timestamps_survive_a_wrong_wall_clock;
    recovery:
        replied_write_survives_power_loss
        reply_to_an_earlier_start_is_ignored
        interrupted_superblock_write_is_atomic
        truncation_is_durable_before_overwriting
        truncated_entries_stay_truncated
        restart_continues_after_the_checkpoint
        reply_from_before_a_crash_is_ignored
        promise_is_durable_before_it_is_sent
        promise_survives_a_restart
        restarted_primary_gives_up_its_view
        truncated_log_keeps_the_header_of_its_head
        view_change_continues_after_power_loss;
    sessions:
        backup_answers_a_client_that_cannot_reach_the_primary
        backup_tells_a_client_that_its_session_is_evicted
        client_finds_the_new_primary
        restarted_client_has_a_new_session
        late_reply_is_ignored
        old_primary_does_not_evict_newer_sessions
        old_request_is_not_repeated
        overloaded_primary_refuses_requests
        read_needs_a_later_heartbeat
        reads_need_no_queue
        expired_lease_stays_expired
        late_read_does_not_replace_a_newer_one
        client_that_reads_keeps_its_session
        read_without_the_log_needs_a_quorum
        idle_session_is_evicted
        retry_in_the_pipeline_is_not_prepared_twice
        truncated_request_can_be_retried
        checkpoint_contains_the_client_table
        retry_gets_the_stored_reply
        next_request_waits_for_the_execution
        refused_client_finds_another_primary
        waiting_read_survives_a_handover;
    state_transfer:
        repair_uses_any_peer
        checkpoint_transfer_changes_the_peer
        repair_requests_entries_by_checksum
        full_log_waits_for_a_checkpoint
        half_fetched_checkpoint_is_given_up
        later_view_does_not_truncate_the_log
        long_absent_replica_fetches_a_checkpoint
        new_state_belongs_to_one_view
        distant_operations_are_fetched_later;
    storage:
        truncation_survives_power_loss
        disk_that_keeps_failing_halts
        misdirected_read_is_detected
        failed_flush_halts
        full_disk_halts
        greater_view_is_not_always_newer
        header_is_written_after_its_entry
        header_reveals_a_lost_write
        repeated_power_loss
        promise_survives_corrupt_superblock_copies
        corrupt_headers_are_rewritten
        unused_headers_are_cleared
        learned_end_clears_unused_headers
        failed_reads_lose_no_entries
        unused_sector_may_be_unreadable
        corrupt_entry_is_not_truncated
        corrupt_entry_gets_no_nack
        torn_entry_is_truncated
        truncated_corrupt_entry_is_forgotten
        unreadable_entries_are_fetched
        empty_disk_does_not_vote
        write_repairs_an_unreadable_sector
        failed_write_is_not_acknowledged
        misdirected_write_damages_two_entries;
    view_change:
        later_view_needs_its_log
        log_is_cut_only_at_a_known_header
        log_view_decides
        longer_log_of_an_older_view_loses
        lost_promise_is_resent
        lost_start_view_is_requested
        new_primary_repairs_its_log
        planned_restart_hands_over_the_view
        repaired_entry_counts_again
        view_change_skips_a_crashed_primary
        replayed_heartbeat_is_ignored
        single_vote_does_not_change_the_view
        primary_without_replies_votes
        promise_for_an_older_view_is_ignored
        promise_contains_only_durable_entries
        replica_with_a_hung_disk_does_not_lead
        surviving_entry_is_committed_in_the_new_view
        single_copy_is_not_committed
        planned_restart_skips_a_dead_replica
        stopping_replica_passes_on_a_won_view
        fetched_entries_are_compared;
}

/// A Rust identifier as a part of a file name.
fn hyphened(word: &str) -> String {
    word.replace('_', "-")
}

fn path_of(directory: &str, name: &str) -> PathBuf {
    let name = format!("{}.json", hyphened(name));
    workspace().join("scenarios").join(hyphened(directory)).join(name)
}

fn read(directory: &str, name: &str) -> Scenario {
    scenario::read(&path_of(directory, name)).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a scenario, checks its verdict, and compares its trace with the snapshot.
fn tell(directory: &str, name: &str) {
    let scenario = read(directory, name);
    let transcript = Transcript::of(&scenario.clone().untyped());
    let (outcome, transcript) = Runner::default().run_watched(&scenario, transcript);
    let trace = transcript.lines().join("\n");
    assert!(scenario.expect.is_met(&outcome), "{:?}\n{trace}", outcome.verdict);
    assert_eq!(outcome.unfired, [], "a step that does nothing tells nothing\n{trace}");
    let lines = transcript.lines().len();
    assert!(lines <= LINES_MAX, "{lines} lines are two scenarios\n{trace}");
    insta::with_settings!({
        description => scenario.title,
        omit_expression => true,
        prepend_module_to_snapshot => false,
        snapshot_path => "../snapshots",
    }, {
        insta::assert_snapshot!(format!("{}--{}", hyphened(directory), hyphened(name)), trace);
    });
}

#[test]
fn every_scenario_has_a_test() {
    let listed: BTreeSet<PathBuf> =
        SCENARIOS.iter().map(|(directory, name)| path_of(directory, name)).collect();
    assert_eq!(listed.len(), SCENARIOS.len());
    let mut found = BTreeSet::new();
    for directory in fs::read_dir(workspace().join("scenarios")).unwrap() {
        let directory = directory.unwrap().path();
        // Regressions are kept for their verdict, whatever their length.
        if directory.is_dir() && !directory.ends_with("regressions") {
            found.extend(fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()));
        }
    }
    assert_eq!(listed, found);
    // A scenario without a test becomes outdated.
}

#[test]
fn scenario_has_a_title_a_description_and_expectations() {
    for (directory, name) in SCENARIOS {
        let scenario = read(directory, name);
        assert!(!scenario.title.is_empty(), "{name} has no title");
        assert!(!scenario.description.is_empty(), "{name} has no description");
        for step in &scenario.steps {
            let is_fault = matches!(step.action, Action::Fault(_));
            assert!(!is_fault || !step.why.is_empty(), "{name}: a fault without a why: {step:?}");
        }
        let pinned = scenario.steps.iter().filter(|step| matches!(step.action, Action::Expect(_)));
        assert!(pinned.count() > 0, "{name} pins nothing");
    }
    // The description is the first thing to read after a failure.
}

/// The table may only name existing scenarios and bugs, and most scenarios must have a bug.
#[test]
fn most_scenarios_have_a_bug_that_breaks_them() {
    let patches = Patch::with_undetected(&[]).unwrap();
    let ids: BTreeSet<String> = patches.into_iter().map(|patch| patch.id).collect();
    let mut broken = BTreeSet::new();
    let all = scenario_mutants().unwrap();
    for (path, bugs) in &all {
        let (directory, name) = path.split_once('/').expect("a directory and a name");
        assert!(path_of(directory, name).exists(), "there is no scenario {path}");
        assert!(broken.insert(path), "{path} is there twice");
        for bug in bugs {
            assert!(ids.contains(bug), "{path}: there is no planted bug {bug}");
        }
    }
    assert!(broken.len() >= 25, "{} of {} scenarios", broken.len(), SCENARIOS.len());
    for witness in ["V-02", "T-01", "S-02"] {
        assert!(all.iter().flat_map(|(_, bugs)| bugs).any(|bug| bug == witness), "{witness}");
    }
    // A scenario that no bug can break proves nothing.
}

/// Counts the reasons for ignored messages.
#[derive(Default)]
struct Droppings(BTreeMap<Ignored, u64>);

impl Listener for Droppings {
    fn notify(&mut self, _: Time, notice: Notice<'_>) {
        let Notice::Event(_, event) = notice else { return };
        let event = event.event().downcast_ref().expect("a system has one type of events");
        if let Event::Replica(ReplicaEvent::Ignored { reason, .. }) = event {
            *self.0.entry(*reason).or_default() += 1;
        }
    }
}

/// The reasons that no scenario can reach, and why.
const UNMET: &[(Ignored, &str)] = &[
    (Ignored::Misdirected, "nobody forges messages, and links carry them whole"),
    (Ignored::NotFromPrimary, "no replica says what only the primary of its view may"),
    (
        Ignored::BrokenChain,
        "within a view there is one log, so that no honest replica contradicts it",
    ),
    (Ignored::Forked, "no replica trusts an old copy of its disk"),
    (Ignored::OtherConfiguration, "all disks of a run are formatted alike"),
    (Ignored::TooLarge, "a client takes no operation that replicas would not"),
];

/// All reasons in order. The match ensures that none is missing.
fn reasons() -> Vec<Ignored> {
    use Ignored as I;
    let all = vec![
        I::Misdirected,
        I::Recovering,
        I::OlderView,
        I::NewerView,
        I::NotFromPrimary,
        I::NotPrimary,
        I::ViewChange,
        I::NotViewChange,
        I::AlreadyCounted,
        I::AlreadyPrepared,
        I::Gap,
        I::TooFarAhead,
        I::NotAskedFor,
        I::BrokenChain,
        I::NotHere,
        I::OldHeartbeat,
        I::Busy,
        I::NotRead,
        I::InProgress,
        I::OldRequest,
        I::NotNext,
        I::TooLarge,
        I::LogFull,
        I::StateTransfer,
        I::OtherConfiguration,
        I::OtherCluster,
        I::OtherDisk,
        I::Forked,
        I::Needed,
    ];
    for reason in &all {
        match reason {
            I::Misdirected
            | I::Recovering
            | I::OlderView
            | I::NewerView
            | I::NotFromPrimary
            | I::NotPrimary
            | I::ViewChange
            | I::NotViewChange
            | I::AlreadyCounted
            | I::AlreadyPrepared
            | I::Gap
            | I::TooFarAhead
            | I::NotAskedFor
            | I::BrokenChain
            | I::NotHere
            | I::OldHeartbeat
            | I::Busy
            | I::NotRead
            | I::InProgress
            | I::OldRequest
            | I::NotNext
            | I::TooLarge
            | I::LogFull
            | I::StateTransfer
            | I::OtherConfiguration
            | I::OtherCluster
            | I::OtherDisk
            | I::Forked
            | I::Needed => {}
            _ => unreachable!("Clippy demands an arm for each variant"),
        }
    }
    all
}

#[test]
fn every_reason_to_drop_something_is_met_in_a_scenario() {
    let mut met: BTreeMap<Ignored, u64> = BTreeMap::new();
    let mut runner = Runner::default();
    for (directory, name) in SCENARIOS {
        let (_, droppings) = runner.run_watched(&read(directory, name), Droppings::default());
        for (reason, count) in droppings.0 {
            *met.entry(reason).or_default() += count;
        }
    }
    let excused = |reason| UNMET.iter().any(|(unmet, _)| *unmet == reason);
    let missing: Vec<Ignored> = reasons()
        .into_iter()
        .filter(|reason| !met.contains_key(reason) && !excused(*reason))
        .collect();
    assert_eq!(missing, [], "met: {met:?}");
    for (reason, why) in UNMET {
        assert!(!met.contains_key(reason), "{reason:?} is met after all, though {why}");
    }
    // A branch that no scenario covers may be unnecessary.
}
