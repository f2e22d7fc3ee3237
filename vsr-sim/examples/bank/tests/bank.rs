//! Tests the bank under faults, and shows that banks with bugs fail.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use bank::{Account, Answer, Bank, Operation};
use vsr_core::state_machine::StateMachine;
use vsr_sim::{Draw, Operations};

#[test]
fn the_bank_survives() {
    vsr_sim::sweep::<Bank>().operations(BankOperations).model(specification).seeds(0..300).run();
}

/// Lists what the test above does not notice. Add `-- --ignored --nocapture` to read it.
#[test_kind::program]
#[expect(clippy::print_stdout, reason = "the output of the test")]
fn review() {
    let sweep = vsr_sim::sweep::<Bank>().operations(BankOperations).model(specification);
    println!("{}", sweep.seeds(0..300).mutate().unwrap());
}

/// Draws and decodes operations.
struct BankOperations;

impl Operations for BankOperations {
    type Operation = Operation;
    type Answer = Answer;

    fn draw(&self, draw: &mut Draw) -> Operation {
        let (from, to) = (draw.small(0, 3), draw.small(0, 3));
        let amount = draw.small(1, 100).into();
        match draw.small(0, 4) {
            0 => Operation::Deposit { to, amount },
            1 | 2 => Operation::Transfer { from, to, amount },
            _ => Operation::Balances,
        }
    }

    fn encode(&self, operation: &Operation) -> Vec<u8> {
        operation.encode()
    }

    fn decode(&self, bytes: &[u8]) -> Option<Operation> {
        Operation::decode(bytes)
    }

    fn decode_answer(&self, bytes: &[u8]) -> Option<Answer> {
        Answer::decode(bytes)
    }
}

/// The model: the bank on one machine without faults.
fn specification(accounts: &mut BTreeMap<Account, u64>, operation: &Operation) -> Answer {
    match *operation {
        Operation::Deposit { to, amount } => {
            *accounts.entry(to).or_default() += u64::from(amount);
            Answer::Done
        }
        Operation::Transfer { from, amount, .. }
            if accounts.get(&from).copied().unwrap_or_default() < u64::from(amount) =>
        {
            Answer::TooLittle
        }
        Operation::Transfer { from, to, amount } => {
            *accounts.entry(from).or_default() -= u64::from(amount);
            *accounts.entry(to).or_default() += u64::from(amount);
            Answer::Done
        }
        Operation::Balances => {
            accounts.retain(|_, balance| *balance > 0);
            Answer::Balances(accounts.clone())
        }
    }
}

/// A bank that executes each transfer twice.
#[derive(Debug, Default)]
struct Eager(Bank);

impl StateMachine for Eager {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0.apply(operation, reply);
        if let Some(Operation::Transfer { .. }) = Operation::decode(operation) {
            // PLANTED: the transfer was done already.
            self.0.apply(operation, &mut Vec::new());
        }
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.0.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0.restore(snapshot);
    }
}

/// A bank that notes each transfer, so that it can repeat an interrupted one after a crash.
#[derive(Debug, Default)]
struct Careful {
    bank: Bank,
    note: [u8; 7],
}

impl StateMachine for Careful {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        if let Some(Operation::Transfer { .. }) = Operation::decode(operation) {
            self.note.copy_from_slice(operation);
        }
        self.bank.apply(operation, reply);
        // PLANTED: the note of a finished transfer stays.
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.note);
        self.bank.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (note, bank) = snapshot.split_at(7);
        self.note.copy_from_slice(note);
        self.bank.restore(bank);
        self.bank.apply(note, &mut Vec::new());
    }
}

/// Reading all balances reveals money that moved twice, even without faults.
#[test_kind::slow]
fn a_bank_that_repeats_transfers_fails_the_model() {
    let sweep = vsr_sim::sweep::<Eager>().operations(BankOperations).model(specification);
    let failed = sweep.seeds(0..300).shrink_runs(2_000).outcome().unwrap_err();
    assert!(failed.text.contains("  linearizable  "), "{failed}");
    // The report has both sides: the transfer and the balances after it.
    assert!(failed.text.contains("Transfer { from: "), "{failed}");
    assert!(failed.text.contains("Balances -> Balances({"), "{failed}");
    let size = failed.shrunk.unwrap().size;
    assert!(size.faults == 0 && size.requests <= 4, "{size}");
}

/// This bug needs a restart after a checkpoint.
///
/// The test finds it, shrinks it, and reproduces it with the printed command. The correct bank
/// passes with the same file.
#[test_kind::slow]
fn a_transfer_that_is_done_again_after_a_restart_is_found_and_comes_back() {
    let sweep = vsr_sim::sweep::<Careful>().operations(BankOperations).model(specification);
    // Other seeds notice it without a restart, when they restore a backup.
    let failed = sweep.seeds(8..9).shrink_runs(2_000).outcome().unwrap_err();
    // Either the backup executes another operation, or the primary returns another answer.
    let verdict = failed.text.lines().find(|line| line.starts_with("FAIL  seed ")).unwrap();
    assert!(["  determinism  ", "  reply-match  "].iter().any(|name| verdict.contains(name)));
    // The report has both sides and the events that led there.
    let sides = ["\n  answer ", " is Balances({", "\n  What led here\n"];
    assert!(sides.iter().all(|side| failed.text.contains(side)), "{failed}");
    let Some(shrunk) = &failed.shrunk else {
        // The process that the test starts below. It runs one file and shrinks nothing.
        return;
    };
    let size = shrunk.size;
    assert!(size.faults <= 2 && size.requests <= 5, "{size}\n{failed}");

    let told =
        |label| failed.text.lines().find_map(|line| line.trim().strip_prefix(label)).unwrap();
    let me = "a_transfer_that_is_done_again_after_a_restart_is_found_and_comes_back::slow";
    let (variable, command) = told("reproduce ").split_once(" cargo test ").unwrap();
    assert!(command.ends_with(me), "{command}");
    let (name, path) = variable.trim().split_once('=').unwrap();
    assert_eq!(name, "VSR_SIM_SCENARIO");
    let path = path.trim_matches('\'');
    let again = test(me, &[(name, path)]);
    assert!(again.status.success(), "{again:?}");
    assert!(told("by seed ").trim().starts_with("VSR_SIM_SEED=0x"), "{failed}");
    assert!(told("look ").trim().starts_with("also set VSR_SIM_TRACE=grid "), "{failed}");
    let right = test("the_bank_survives", &[(name, path), ("VSR_SIM_TRACE", "grid")]);
    let looked = said(&right);
    assert!(right.status.success() && looked.contains("PASS  seed "), "{right:?}");
    assert!(looked.contains(" restores the checkpoint at "), "{looked}");
    keep(Path::new(path));
    // The file contains everything that the failure needs.
}

/// A kept failure runs before all seeds.
fn keep(path: &Path) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("bank-regressions");
    fs::create_dir_all(&directory).expect("a directory for tests");
    fs::copy(path, directory.join("done-again.json")).expect("the file that was told");
    let careful = vsr_sim::sweep::<Careful>().operations(BankOperations).model(specification);
    let failed = careful.regressions(&directory).seeds(0..1).outcome().expect_err("it was kept");
    assert!(failed.text.contains("done-again.json") && failed.shrunk.is_none(), "{failed}");
    let right = vsr_sim::sweep::<Bank>().operations(BankOperations).model(specification);
    let summary = right.regressions(&directory).seeds(0..1).outcome();
    assert_eq!(summary.map(|summary| summary.passed).ok(), Some(1));
}

/// A bank that answers reads without the log, from a cache that nothing fills.
#[derive(Debug, Default)]
struct Cached {
    bank: Bank,
    cache: BTreeMap<Account, u64>,
}

impl StateMachine for Cached {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.bank.apply(operation, reply);
    }

    fn read(&self, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        if Operation::decode(operation) != Some(Operation::Balances) {
            return false;
        }
        // PLANTED: `apply` does not update the cache.
        Answer::Balances(self.cache.clone()).encode(reply);
        true
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.bank.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.bank.restore(snapshot);
    }
}

#[test]
fn reads_without_the_log_are_tested_by_default() {
    let sweep = vsr_sim::sweep::<Cached>().operations(BankOperations).model(specification);
    let failed = sweep.seeds(0..300).shrink_runs(1).outcome().unwrap_err();
    assert!(failed.text.contains("Balances -> Balances({})"), "{failed}");
}

/// A bank whose snapshots are cut off.
#[derive(Debug, Default)]
struct Cramped(Bank);

impl StateMachine for Cramped {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0.apply(operation, reply);
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        let start = snapshot.len();
        self.0.snapshot(snapshot);
        // PLANTED: the second account is incomplete.
        snapshot.truncate(start + 20);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0.restore(snapshot);
    }
}

#[test]
fn a_panic_of_the_service_is_reported_with_its_place() {
    let sweep = vsr_sim::sweep::<Cramped>().operations(BankOperations).model(specification);
    let failed = sweep.seeds(0..300).shrink_runs(2_000).outcome().unwrap_err();
    assert!(failed.text.contains("  no-panic  "), "{failed}");
    assert!(failed.text.contains(" panicked at bank/src/lib.rs:"), "{failed}");
    let size = failed.shrunk.unwrap().size;
    assert!(size.faults <= 2 && size.requests <= 6, "{size}");
}

#[test]
fn a_seed_in_the_environment_is_the_only_one_that_runs() {
    let one = test("the_bank_survives", &[("VSR_SIM_SEED", "0x2a")]);
    let said = said(&one);
    assert!(one.status.success() && said.contains("PASS  seed 42  "), "{one:?}");
    assert_eq!(said.matches("PASS").count(), 1, "{said}");
    let none = test("the_bank_survives", &[("VSR_SIM_SEED", "forty-two")]);
    assert!(!none.status.success(), "{none:?}");
    let error = "VSR_SIM_SEED=forty-two: a seed is a number such as 42 or 0x2a";
    assert!(String::from_utf8_lossy(&none.stderr).contains(error), "{none:?}");
}

/// Runs a test of this file alone, as `cargo test` does, with these environment variables.
fn test(name: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(std::env::current_exe().expect("a test is an executable"));
    command
        .args(["--include-ignored", "--exact", name, "--nocapture"])
        .envs(variables.iter().copied());
    command.output().expect("a test can be run")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}
