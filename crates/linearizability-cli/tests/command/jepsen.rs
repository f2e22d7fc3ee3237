//! Queues and locks as Jepsen and Knossos define them, and workloads that are not supported.

use super::{events, expect, in_turn};

#[test]
fn an_operation_with_an_unknown_outcome_may_have_taken_elements() {
    let history =
        |middle: &str| events(&["0 enqueue 1", "0 enqueue 2", middle, "0 drain nil -> []"]);
    expect(&history("1 drain nil -> ?"), &[], 0, &["each element exactly once"]);
    expect(&history("1 dequeue nil -> ?"), &[], 11, &["lost: 1, 2", "only 1 of them"]);
    let one = events(&["0 enqueue 1", "1 dequeue nil -> ?", "0 drain nil -> []"]);
    expect(&one, &[], 0, &[]);
}

#[test]
fn a_queue_may_promise_delivery_at_least_once() {
    let at_least_once = ["--delivery", "at-least-once"];
    for last in ["0 drain nil -> [1]", "0 dequeue nil -> 1"] {
        let twice = events(&["0 enqueue 1", "1 dequeue nil -> 1", last]);
        expect(&twice, &[], 11, &["use --delivery at-least-once"]);
        expect(&twice, &at_least_once, 0, &["PASS  delivered at least once"]);
    }
    let lost = events(&["0 enqueue 1", "0 enqueue 2", "0 drain nil -> [2 2]"]);
    expect(&lost, &at_least_once, 11, &["line 1 enqueued 1, but the drain in line 5"]);
    expect(&events(&["0 write 1"]), &at_least_once, 2, &["--delivery needs a queue"]);
}

#[test]
fn a_client_keeps_its_lock_under_a_new_process_number() {
    let history =
        events(&["0 acquire nil", "0 acquire nil -> ?", "2 release nil", "1 acquire nil"]);
    for arguments in [&[][..], &["--model", "lock"], &["--model", "mutex"]] {
        expect(&history, arguments, 0, &[]);
        expect(&events(&["0 acquire nil", "1 acquire nil"]), arguments, 11, &[]);
    }
}

#[test]
fn a_crash_does_not_let_later_processes_share_their_locks() {
    let after_crash = |calls: &[&str]| events(&[&["0 acquire nil -> ?"], calls].concat());
    let lock = ["--model", "lock"];
    expect(&after_crash(&["1 acquire nil", "2 release nil"]), &lock, 11, &[]);
    let refused = ["1 acquire nil", "2 release nil -> false", "1 release nil"];
    expect(&after_crash(&refused), &lock, 0, &[]);
    // The first acquire takes effect late, and process 1 is the successor of process 0.
    expect(&after_crash(&["1 acquire nil", "1 release nil", "1 release nil"]), &lock, 0, &[]);
}

#[test]
fn only_the_format_of_operations_defines_a_holder() {
    let stolen = events(&["0 acquire nil", "1 release nil"]);
    expect(&stolen, &[], 20, &["With --model mutex, the history passes", "With --model lock"]);
    expect(&stolen, &["--model", "mutex"], 0, &[]);
    expect(&stolen, &["--model", "lock"], 11, &[]);
    expect(&in_turn(&[(0, r#""f":"acquire""#), (1, r#""f":"release""#)]), &[], 11, &[]);
}

#[test]
fn unsupported_workloads_are_refused() {
    let sequential =
        events(&["0 add [0 \"a\"]", "0 add [0 \"b\"]", "1 read [0 nil] -> [0 [nil \"a\"]]"]);
    expect(&sequential, &[], 2, &["line 6", "`sequential` workload, which is not supported"]);
    expect(&sequential, &["--model", "set"], 11, &["never added: nil"]);
    let several = events(&["0 write {:x 1}", "0 write {:y 2}", "1 read {:x nil} -> {:x 1}"]);
    expect(&several, &[], 2, &["line 5", "a read of several keys, which is not supported"]);
    let lists = events(&["0 append 1", "1 read nil -> [1]"]);
    expect(&lists, &[], 2, &["Record appends to lists as transactions"]);
}

#[test]
fn no_line_is_skipped_in_silence() {
    let history = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :write 2\n0 :ok :write 2\n\
                   1 :invoke :read nil\n1 :OK :read 1\n";
    expect(history, &[], 11, &[]);
    expect(&history.replace(":OK", ":0k"), &[], 2, &["line 6: the event is damaged"]);
    expect(&history.replace("1 :OK :read", "#@!"), &[], 2, &["line 6: the line is no event"]);
    let log: String =
        history.lines().map(|line| ["INFO jepsen.util - ", line, "\n"].concat()).collect();
    expect(&(log + "INFO jepsen.core - Done"), &[], 11, &["line 7 is no event, and is ignored"]);
}
