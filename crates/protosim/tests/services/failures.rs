//! Failures of real code become findings, with their place.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use protosim::Profile;
use protosim::service::{self, Executable, FaultKind, Machine, Server};

use crate::{alone, assert_reports, rest};

#[test]
fn panic_that_the_runtime_catches_is_found() {
    let serve = |_| async {
        tokio::spawn(async { assert_eq!(1 + 1, 3, "a task gives up") }).await.ok();
        std::future::pending::<()>().await;
    };
    let failed = alone(serve).outcome().unwrap_err();
    assert_reports(&failed, &["r0 panics at", "services/failures.rs:", "gives up", "right: 3"]);
}

#[test]
fn panic_of_a_client_is_found() {
    let call = |_, ()| -> io::Result<()> { panic!("a client gives up") };
    let test = service::test(|_| -> () { rest() }, call).operations(|_| ());
    let failed = test.model(|()| (), |(): &mut (), ()| ()).shrink_runs(5).outcome().unwrap_err();
    assert_reports(&failed, &["the client on c", "services/failures.rs:", "a client gives up"]);
}

#[test]
fn abort_is_found() {
    let failed = alone(|_| -> () { std::process::abort() }).outcome().unwrap_err();
    assert_reports(&failed, &["the server on r0 is killed by SIGABRT"]);
}

#[test]
fn server_that_never_starts_is_found() {
    let serve = |me: Machine| if me.number() == 2 { Err::<(), _>("name is taken") } else { rest() };
    let failed = alone(serve).servers(3).outcome().unwrap_err();
    assert_reports(&failed, &["the server on r2 exits with code 1", "name is taken"]);
}

#[test]
fn loss_that_needs_two_interrupted_rotations_is_found() {
    // A start ignores `old`, so the next rotation overwrites it. `lost` records that.
    let serve = |_| -> io::Result<()> {
        assert!(!std::fs::exists("lost")?, "two rotations in a row were interrupted");
        loop {
            std::thread::sleep(Duration::from_millis(500));
            (0..20).try_for_each(|_| std::fs::write("log", "entry"))?;
            let old = if std::fs::exists("old")? { "lost" } else { "old" };
            std::fs::rename("log", old)?;
            std::fs::remove_file(old)?;
        }
    };
    let failed = alone(serve).faults([FaultKind::Kill]).seeds(0..30).outcome().unwrap_err();
    assert_reports(&failed, &["two rotations in a row"]);
}

#[test_kind::slow]
fn server_may_end_under_a_supervisor() {
    alone(|_| std::thread::sleep(Duration::from_secs(1))).restart().seeds(0..3).run();
}

#[test]
fn executable_gets_its_arguments_and_variables() {
    let script = r#"echo "$1 has $COLOR"; [ "$1" = 0 ] && exec sleep 100000"#;
    let serve = move |me: Machine| {
        Executable::new("sh").args(["-c", script, "sh"]).arg(me.number()).env("COLOR", "dark red")
    };
    let failed = alone(serve).servers(2).profile(Profile::Calm).outcome().unwrap_err();
    assert_reports(&failed, &["on r1 exits with code 1", "1 has dark red"]);
}

#[test]
fn missing_executable_is_refused() {
    let failed = alone(|_| Executable::new("./absent")).outcome().unwrap_err();
    assert_reports(&failed, &["there is no program ./absent"]);
}

#[test]
fn answer_that_json_would_change_is_refused() {
    let call = |_, ()| io::Result::Ok(Some(()));
    let test = service::test(|_| -> () { rest() }, call).operations(|_| ());
    let failed = test.model(|()| (), |(): &mut (), ()| None).shrink_runs(5).outcome().unwrap_err();
    assert_reports(&failed, &["JSON cannot carry the answer Some(())"]);
}

#[test]
fn each_simulation_of_a_test_function_runs_its_own_server() {
    let test = |number: u8| {
        let serve = move |_| if number == 2 { Err::<(), _>("the third one") } else { rest() };
        alone(serve).faults([FaultKind::Kill]).seeds(0..2)
    };
    test(0).run();
    test(1).run();
    assert_reports(&test(2).outcome().unwrap_err(), &["the third one"]);
}

#[test]
#[should_panic(expected = "move this one into a test of its own")]
fn simulation_after_a_result_is_refused() {
    let test = || alone(|_| -> () { rest() }).faults([]).seeds(0..1);
    test().outcome().unwrap();
    test().run();
}

#[test]
fn abort_is_found_under_a_supervisor() {
    let failed = alone(|_| -> () { std::process::abort() }).restart().outcome().unwrap_err();
    assert_reports(&failed, &["is killed by SIGABRT"]);
}

#[test]
fn kind_of_operation_that_always_fails_is_found() {
    let call = |_, is_read| if is_read { Err("reads are broken") } else { Ok(()) };
    let test = service::test(|_| -> () { rest() }, call).operations(|it| it.chance_ppm(500_000));
    let test = test.model(|_| (), |(): &mut (), _| ()).seeds(0..5).shrink_runs(1);
    assert_reports(&test.outcome().unwrap_err(), &["requests-answered", "reads are broken"]);
}

#[test]
fn machine_that_takes_another_path_through_the_test_is_noticed() {
    let test = || alone(|_| -> () { rest() }).seeds(0..1);
    if std::env::var("PROTOSIM_ROLE").is_ok() {
        test().run();
    }
    assert_reports(&test().outcome().unwrap_err(), &["builds another test"]);
}

/// A server that fails at its second start, and a model that leaves all other runs undecided.
fn without_verdicts() -> service::Test {
    let serve = |_| std::fs::create_dir("lock").map(|()| -> () { rest() });
    let test = service::test(serve, |_, ()| io::Result::Ok(())).operations(|_| ());
    let test = test.model(|()| (), |(): &mut (), ()| std::panic::resume_unwind(Box::new("")));
    test.clients(1).faults([FaultKind::Kill]).shrink_runs(5)
}

#[test]
fn seed_without_a_verdict_does_not_pass() {
    assert_reports(&without_verdicts().seeds(3..4).outcome().unwrap_err(), &["UNKNOWN"]);
}

#[test]
fn seed_without_a_verdict_does_not_hide_a_later_failure() {
    assert_reports(&without_verdicts().seeds(3..20).outcome().unwrap_err(), &["no-crash"]);
}

#[test]
fn schedule_without_a_verdict_does_not_end_an_exploration() {
    // Only a crash after the third request finds the lock.
    let serve = |_| -> io::Result<()> {
        assert!(!std::fs::exists("lock")?, "the lock is stale");
        let listener = TcpListener::bind("0.0.0.0:7000")?;
        listener.incoming().take(3).for_each(drop);
        std::fs::File::create("lock")?.sync_all()?;
        listener.incoming().for_each(drop);
        Ok(())
    };
    let call = |server: Server, ()| io::Result::Ok(TcpStream::connect(server.port(7000)).is_ok());
    let model = |(): &(), (): &(), is_connected: Option<&bool>| {
        if is_connected != Some(&true) {
            std::panic::resume_unwind(Box::new(""));
        }
        vec![()]
    };
    let test = service::test(serve, call).operations(|_| ()).nondeterministic_model(|()| (), model);
    let failed = test.clients(1).seeds(0..1).jobs(1).shrink_runs(1).explore(1).unwrap_err();
    assert_reports(&failed, &["the lock is stale"]);
}

#[test]
fn regression_whose_fault_does_not_strike_gets_a_warning() {
    // The test runs again in a child process, whose output it can read.
    // Neither that process nor its simulated machines have the variables of Cargo.
    let directory = format!("{}/{}/stale", env!("CARGO_TARGET_TMPDIR"), module_path!());
    if std::env::var_os("CARGO").is_none() {
        return alone(|_| -> () { rest() }).faults([]).regressions(directory).seeds(0..1).run();
    }
    let step = r#"{"on": {"moment": "event", "kind": "Renamed"}, "do": {"kill": {"node": "r0"}}}"#;
    let scenario = format!(r#"{{"format": 1, "shrunk_from": 0, "steps": [{step}]}}"#);
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(format!("{directory}/kept.json"), scenario).unwrap();
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    let output = child.arg("does_not_strike").env_remove("CARGO").output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("faults did not trigger"), "{output:?}");
}

#[test]
fn test_whose_faults_have_no_effect_fails() {
    let test = alone(|_| -> () { rest() }).faults([FaultKind::Disk]).seeds(0..2);
    assert_reports(&test.outcome().unwrap_err(), &["no fault had an effect"]);
}
