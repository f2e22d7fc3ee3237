//! Runs that violate two properties at once. This executable is also the command under test.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};
use protosim_engine::scenario::Profile;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Servers, Test};
use serde_json::{Value, json};

/// Set in the processes of the command.
const COMMAND: &str = "PROTOSIM_SEVERAL_FINDINGS";

/// The sum of all requests.
#[derive(Debug, Default)]
struct Sum(u64);

impl Protocol for Sum {
    type Message = ();
    type Operation = u64;
    type Answer = ();

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let Input::Request { request, operation } = input {
            self.0 += operation;
            out.answer(request, ());
        }
    }
}

/// One request may violate `small`. Only a sum of two requests can violate `one-digit` too.
fn test() -> Test<Sum> {
    let below = |limit| {
        move |(): &mut (), servers: &Servers<'_, Sum>| match servers.latest().1.0 {
            sum if sum < limit => Ok(()),
            sum => Err(format!("the sum is {sum}, not below {limit}")),
        }
    };
    let test =
        protosim_protocol::test::<Sum>().operations(|draw| 4 + 5 * u64::from(draw.small(0, 1)));
    let test = test.model(|_| (), |(): &mut (), _| ()).servers(1).clients(1).requests(10);
    test.profile(Profile::Calm).always("small", below(9)).always("one-digit", below(10))
}

fn run(directory: &Path, arguments: &str) -> (i32, String) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env(COMMAND, "1").env_remove("CARGO_TARGET_DIR").env_remove("GITHUB_ACTIONS");
    let output = command.args(arguments.split(' ')).current_dir(directory).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

fn record(directory: &Path, arguments: &str) -> Value {
    serde_json::from_str(&run(directory, &format!("{arguments} --format json")).1).unwrap()
}

/// Returns the record of a run with both findings.
fn run_reports_both_findings(directory: &Path) -> Value {
    let mut records = (0..50).map(|seed| record(directory, &format!("--seed {seed}")));
    let both = records.find(|record| record["further"].is_array()).unwrap();
    assert_eq!([&both["property"], &both["further"][0]["property"]], ["small", "one-digit"]);
    let (code, text) = run(directory, &format!("--seed {}", both["seed"]));
    assert!(code == 10 && text.contains("\n  Also violated: one-digit, at "), "{text}");
    assert_eq!(text.matches("/failures/").count(), 1, "the path appears once: {text}");
    both
}

fn known_failure_hides_no_further_one(directory: &Path, both: &Value) {
    let [small, one_digit] =
        [both, &both["further"][0]].map(|it| it["signature"].as_str().unwrap());
    let seed = both["seed"].as_u64().unwrap();
    let sweep = format!("sweep --seeds {seed}..{}", seed + 1);
    let (_, text) = run(directory, &format!("{sweep} --shrink-limit 0s --out plain"));
    assert_eq!(text.matches("FAIL  seed").count(), 1, "one run has one report: {text}");
    let tests = fs::read_to_string(directory.join("plain/junit.xml")).unwrap();
    assert!(tests.contains(&format!("name=\"one-digit {one_digit}\"")), "{tests}");

    fs::write(directory.join("known"), format!("{small} open\n")).unwrap();
    // The sweep that `merge` reads knew nothing of this list.
    for command in [&sweep, "merge plain", "shrink plain/failures/*"] {
        let failure = format!("{one_digit}-seed-{seed}");
        let (code, text) = run(directory, &(command.replace('*', &failure) + " --known known"));
        let verdict = text.lines().next().unwrap_or_default();
        assert!(code == 10 && verdict.contains("  one-digit  "), "{command}: {text}");
        assert!(text.contains(" and 2 requests"), "one request shows only `small`: {text}");
    }

    fs::write(directory.join("known"), format!("{small} open\n{one_digit} open\n")).unwrap();
    let (code, text) = run(directory, &format!("{sweep} --known known"));
    assert!(code == 0 && text.starts_with("KNOWN  1 seed in "), "{text}");
    assert!(text.contains("0 passed · 1 failed, all with known failures"), "{text}");
}

fn expected_failure_excuses_no_further_one(directory: &Path, both: &Value) {
    let kept = fs::read_to_string(directory.join(both["scenario"].as_str().unwrap())).unwrap();
    let mut scenario: Value = serde_json::from_str(&kept).unwrap();
    for (property, code) in [(Value::Null, 0), (json!("small"), 10), (json!("one-digit"), 10)] {
        scenario["expect"] = json!({ "verdict": "fail", "property": property });
        fs::write(directory.join("kept.json"), scenario.to_string()).unwrap();
        assert_eq!(run(directory, "replay kept.json").0, code, "{property}");
    }
}

fn runs_with_other_findings_are_not_equal(seed: u64) {
    let failed = test().seeds(seed..seed + 1).shrink_runs(0).outcome().unwrap_err();
    let mut outcome = failed.shrunk.unwrap().outcome;
    let reordered = outcome.led_by(|finding| finding.property == "one-digit").unwrap();
    assert!(outcome.equals(&reordered));
    let both = outcome.clone();
    outcome.further.clear();
    assert!(!outcome.equals(&both));
}

fn main() -> ExitCode {
    if std::env::var_os(COMMAND).is_some() {
        return test().main();
    }
    let trial = Trial::test("each_finding_of_a_run_counts", || {
        each_finding_of_a_run_counts();
        Ok(())
    });
    libtest_mimic::run(&Arguments::from_args(), vec![trial]).exit_code()
}

fn each_finding_of_a_run_counts() {
    let directory = tempfile::tempdir().unwrap();
    let both = run_reports_both_findings(directory.path());
    known_failure_hides_no_further_one(directory.path(), &both);
    expected_failure_excuses_no_further_one(directory.path(), &both);
    runs_with_other_findings_are_not_equal(both["seed"].as_u64().unwrap());
}
