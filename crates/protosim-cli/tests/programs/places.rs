//! Stalls and failpoints at code locations, and coverage.
//!
//! The programs in `places/` are one bank in three languages. With `mode=racy`, `serve` relies on a
//! balance that it read before it released its lock, so two tellers can overdraw the account.
//! Comments mark lines for the tests: that `window`, one that `never` runs, and one that is
//! `inlined`.

use test_effort::quick_or_full;

use crate::debugger::run_gdb;
use crate::support::{Output, Project, exit};

const FILE: &str = "timeout = '50ms'\nforbid = ['overdrawn']\n[parameters]\nmode = 'safe'\n\
                    [machines.bank]\nrun = '{dir}/bank {mode}'";
const RACES: &str = "sweep --only-faults stall --set mode=racy";

/// The bank in one language.
struct Bank {
    file: &'static str,
    source: &'static str,
    build_command: &'static str,
}

const C: Bank = Bank {
    file: "bank.c",
    source: include_str!("places/bank.c"),
    build_command: "cc -O2 -g -pthread bank.c -o bank",
};
const GO: Bank = Bank {
    file: "bank.go",
    source: include_str!("places/bank.go"),
    build_command: "GOCACHE=$PWD/target/go go build -ldflags='-s -w' bank.go",
};
const PYTHON: Bank = Bank {
    file: "bank.py",
    source: include_str!("places/bank.py"),
    build_command: "install bank.py bank",
};

impl Bank {
    fn build(&self) -> Project {
        let project = Project::new("bank", FILE);
        project.write(self.file, self.source);
        project.shell(self.build_command).exits(exit::OK);
        project
    }

    /// The number of the line with this comment.
    fn line(&self, comment: &str) -> usize {
        1 + self.source.lines().position(|line| line.ends_with(comment)).unwrap()
    }

    fn has_its_race_explained(&self, project: &Project) {
        // A hold within the first lock shows the race too: the others then wait right behind it.
        let frame = format!("{}:", self.file);
        project.run(RACES).has(exit::SAFETY, &[" 1 fault in ", "serve (", &frame]);
        project.run("replay latest --set mode=racy").has(exit::SAFETY, &["The interleaving"]);
        let window = format!("{}:{}", self.file, self.line("window"));
        let stall = format!(r#""node": "bank", "at": "{window}", "span": "30ms", "times": 9"#);
        let step = format!(r#"{{"at": "0s", "do": {{"stall": {{{stall}}}}}}}"#);
        project.run("replay latest --exact --set mode=racy").has(exit::SAFETY, &["as recorded"]);
        project
            .run_steps(&step, "--set mode=racy")
            .has(exit::SAFETY, &[&format!("{window})"), "overtaken by"]);
        project.run("sweep --only-faults stall --seeds 0..20").exits(exit::OK);
    }

    fn has_its_lines_covered(&self, project: &Project) {
        // A sweep compares its 16th seed with another process, which has no coverage.
        let output = project.run("sweep --seeds 0..16 --coverage");
        let (_, gaps) = output.exits(exit::OK).text.split_once("never ran").unwrap();
        assert!(gaps.contains("audit") && !gaps.contains("deposit"), "{gaps}");
        let lcov = project.read("target/protosim/lcov.info");
        for (comment, count) in [("never", 0), ("inlined", 1), ("window", 1)] {
            assert!(lcov.contains(&format!("\nDA:{},{count}\n", self.line(comment))), "{lcov}");
        }
    }
}

fn power_loss_at(location: &str, nth: u32) -> String {
    let on =
        format!(r#"{{"moment": "event", "kind": "Reached", "text": "{location}", "nth": {nth}}}"#);
    format!(r#"{{"on": {on}, "do": {{"power-loss": {{"node": "bank"}}}}, "for": "1ms"}}"#)
}

/// Runs one step for 300 ms, in which the tellers serve more than a hundred customers.
fn run_briefly(project: &Project, step: &str, arguments: &str) -> Output {
    project
        .write("steps.json", format!(r#"{{"format": 1, "duration": "300ms", "steps": [{step}]}}"#));
    project.run(format!("run steps.json {arguments}").trim_end())
}

fn loses_power_at_the_fourth_call(project: &Project, function: &str) {
    let output = run_briefly(project, &power_loss_at(function, 4), "--trace grid");
    let (before, after) = output.exits(exit::OK).text.split_once("power-loss").unwrap();
    assert_eq!(before.matches("logs served").count(), 3, "{before}");
    assert!(!after.contains("reaches"), "{after}");
}

#[test_kind::slow]
fn race_between_two_locks_is_shrunk_to_one_hold() {
    C.has_its_race_explained(&C.build());
}

#[test]
fn race_in_python_names_its_function() {
    PYTHON.build().run(RACES).has(exit::SAFETY, &["overdrawn", "serve (", "teller ("]);
}

#[test]
fn inlined_function_is_no_gap() {
    C.has_its_lines_covered(&C.build());
}

#[test_kind::needs(go)]
fn stripped_go_has_functions_and_lines() {
    let project = GO.build();
    GO.has_its_race_explained(&project);
    GO.has_its_lines_covered(&project);
    loses_power_at_the_fourth_call(&project, "account.serve");
}

#[test_kind::needs(gdb)]
fn debugger_runs_back_across_a_hold() {
    let project = C.build();
    project.run(RACES).exits(exit::SAFETY);
    let script = "break serve; reverse-continue; reverse-continue; delete; stepi 200; \
                  continue; print balance";
    run_gdb(&project, "--set mode=racy --at violation", script)
        .has(exit::OK, &["Breakpoint 1, serve", "= -1"]);
}

#[test]
fn seeds_depend_neither_on_workers_nor_on_coverage() {
    let project = C.build();
    let failures = |more: &str| {
        let command = format!("{RACES} --seeds 0..24 --count-failures --format json {more}");
        project.run(&command).record()["failures"].clone()
    };
    let alone = failures("--jobs 1");
    assert!(alone.as_array().unwrap().len() > 2, "{alone}");
    assert_eq!(failures("--jobs 3 --coverage"), alone);
    let hashes = |more| project.run(&format!("hashes --only-faults stall --seeds {more}")).text;
    let [all, later] = quick_or_full(["0..6", "3..6 --cold"], ["0..12", "6..12 --cold"]);
    assert!(hashes(all).ends_with(&hashes(later)));
}

#[test]
fn fault_waits_for_a_function_or_a_line() {
    let project = C.build();
    loses_power_at_the_fourth_call(&project, "serve");
    let line = |comment| power_loss_at(&format!("bank.c:{}", C.line(comment)), 1);
    run_briefly(&project, &line("inlined"), "").has(exit::OK, &["power-loss 1"]);
    run_briefly(&project, &line("never"), "").has(exit::BAD_INPUT, &["never fired"]);
    let stall = r#"{"at": "0s", "do": {"stall": {"node": "bank", "at": "audit", "span": "1ms"}}}"#;
    run_briefly(&project, stall, "").has(exit::OK, &["no thread reached"]);
}

#[test]
fn wrong_names_never_pass() {
    let project = C.build();
    let output = run_briefly(&project, &power_loss_at("sevre", 1), "");
    assert!(
        output.code != exit::OK && output.text.contains("no program has code for `sevre`"),
        "{}",
        output.text
    );
    project
        .run_steps(&power_loss_at("bank.c:x", 1), "")
        .has(exit::BAD_INPUT, &["steps.json", "is not a code location"]);
    project
        .run("sweep --seeds 0..1 --focus sevre")
        .has(exit::BAD_INPUT, &["the focus `sevre` matches no"]);
    project.run("sweep --focus since:nothing").has(exit::BAD_INPUT, &["name a commit"]);
}

#[test_kind::slow]
fn focus_strikes_the_changed_function() {
    let project = C.build();
    project.write(C.file, C.source.replace("// window", ""));
    let git = "git init -q && git add bank.c && git -c user.name=a -c user.email=a@b commit -qm a";
    project.shell(git).exits(exit::OK);
    project
        .run("sweep --seeds 0..1 --focus since:HEAD")
        .has(exit::OK, &["never reached the code in `focus`"]);
    project.write(C.file, C.source);
    let draw = |seed| {
        project
            .run(&format!("run --seed {seed} --focus since:HEAD --write-scenario target/s.json"));
        project.read("target/s.json")
    };
    let all: String = (0..10).map(draw).collect();
    assert!(all.contains(r#""at": "bank!serve+"#) && all.contains(r#""text": "bank!serve+"#));
    assert!(!all.contains("bank!teller"));
}

#[test]
fn hold_ends_when_another_process_has_changed_its_memory() {
    let source = "#include <stdio.h>\n#include <sys/mman.h>\n#include <unistd.h>\n\
        __attribute__((noipa)) int load(int *word) { return *word; }\n\
        int main() { int *word = mmap(0, 4, 3, MAP_SHARED | MAP_ANONYMOUS, -1, 0);\n\
          if (fork()) for (usleep(200000);; usleep(10000)) ++*word;\n\
          usleep(100000); dprintf(1, \"overdrawn by %d.\\n\", load(word)); }";
    let build_command = "cc -O2 -fcf-protection=none bank.c -o bank";
    let project = Bank { source, build_command, ..C }.build();
    for (is_early, value) in [(true, "by 1."), (false, "by 5.")] {
        let stall = format!(r#""at": "load", "span": "145ms", "until-overtaken": {is_early}"#);
        let step = format!(r#"{{"at": "0s", "do": {{"stall": {{"node": "bank", {stall}}}}}}}"#);
        project.run_steps(&step, "").has(exit::SAFETY, &[value, "about to use from 0 to 1"]);
    }
}
