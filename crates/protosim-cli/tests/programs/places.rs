//! Stalls and failpoints at places in the code, and coverage. The ignored tests need Go or gdb.

use crate::Project;

const FILE: &str = "timeout = '50ms'\nforbid = ['overdrawn']\n[parameters]\nmode = 'safe'\n\
                    [machines.bank]\nrun = '{dir}/bank {mode}'";
const RACES: &str = "sweep --only-faults stall --set mode=racy";

/// A bank in one language: its file, its text, and the command that builds it.
struct Bank(&'static str, &'static str, &'static str);

const C: Bank = Bank("bank.c", include_str!("places/bank.c"), "cc -O2 -g -pthread bank.c -o bank");
const GO: Bank = Bank(
    "bank.go",
    include_str!("places/bank.go"),
    "GOCACHE=$PWD/target/go go build -ldflags='-s -w' bank.go",
);
const PYTHON: Bank = Bank("bank.py", include_str!("places/bank.py"), "install bank.py bank");

impl Bank {
    fn build(&self) -> Project {
        let project = Project::new("bank", FILE);
        project.write(self.0, self.1);
        project.shell(self.2, "").has(0, &[]);
        project
    }

    /// The number of the line with this comment.
    fn line(&self, comment: &str) -> usize {
        1 + self.1.lines().position(|line| line.ends_with(comment)).unwrap()
    }

    fn has_its_race_explained(&self, project: &Project) {
        // A hold within the first lock shows the race too: the others then wait right behind it.
        let frame = format!("{}:", self.0);
        project.run(RACES).has(10, &["1 fault and", "serve (", &frame, "overtaken by"]);
        let window = format!("{}:{}", self.0, self.line("window"));
        let stall = format!(r#""node": "bank", "at": "{window}", "span": "30ms", "times": 9"#);
        let step = format!(r#"{{"at": "0s", "do": {{"stall": {{{stall}}}}}}}"#);
        project.run("replay latest --exact --set mode=racy").has(10, &["as recorded"]);
        project.run_steps(&step, "--set mode=racy").has(10, &[&format!("{window})")]);
        project.run("sweep --only-faults stall --seeds 0..20").has(0, &[]);
    }

    fn has_its_lines_covered(&self, project: &Project) {
        // A sweep compares its first seed with another process, which has no coverage.
        let done = project.run("sweep --seeds 0..4 --coverage");
        let gaps = done.has(0, &[]).1.split_once("never ran").unwrap().1;
        assert!(gaps.contains("audit") && !gaps.contains("deposit"), "{gaps}");
        let lcov = project.read("target/protosim/lcov.info");
        for (comment, count) in [("never", 0), ("inlined", 1), ("window", 1)] {
            assert!(lcov.contains(&format!("\nDA:{},{count}\n", self.line(comment))), "{lcov}");
        }
    }
}

fn power_loss_at(place: &str, nth: u32) -> String {
    let on =
        format!(r#"{{"moment": "event", "kind": "Reached", "text": "{place}", "nth": {nth}}}"#);
    format!(r#"{{"on": {on}, "do": {{"power-loss": {{"node": "bank"}}}}, "for": "1ms"}}"#)
}

fn loses_power_at_the_fourth_call(project: &Project, function: &str) {
    let done = project.run_steps(&power_loss_at(function, 4), "--trace grid");
    let (before, after) = done.has(0, &[]).1.split_once("power-loss").unwrap();
    assert_eq!(before.matches("logs served").count(), 3, "{before}");
    assert!(!after.contains("reaches"), "{after}");
}

#[test]
fn race_between_two_locks_is_shrunk_to_one_hold() {
    C.has_its_race_explained(&C.build());
}

#[test]
fn race_in_python_names_its_function() {
    PYTHON.build().run(RACES).has(10, &["overdrawn", "serve (", "teller ("]);
}

#[test]
fn inlined_function_is_no_gap() {
    C.has_its_lines_covered(&C.build());
}

#[test]
#[ignore = "needs Go"]
fn stripped_go_has_functions_and_lines() {
    let project = GO.build();
    GO.has_its_race_explained(&project);
    GO.has_its_lines_covered(&project);
    loses_power_at_the_fourth_call(&project, "account.serve");
}

#[test]
#[ignore = "needs gdb"]
fn debugger_runs_back_across_a_hold() {
    let project = C.build();
    project.run(RACES).has(10, &[]);
    let script = "break serve; reverse-continue; reverse-continue; delete; stepi 200; continue; print balance";
    project
        .debug("--set mode=racy --at violation", script)
        .has(0, &["Breakpoint 1, serve", "= -1"]);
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
    let hashes = |more| project.run(&format!("hashes --only-faults stall --seeds {more}")).1;
    assert!(hashes("0..12").ends_with(&hashes("6..12 --cold")));
}

#[test]
fn fault_waits_for_a_function_or_a_line() {
    let project = C.build();
    loses_power_at_the_fourth_call(&project, "serve");
    let line = |comment| power_loss_at(&format!("bank.c:{}", C.line(comment)), 1);
    project.run_steps(&line("inlined"), "").has(0, &["crash 1"]);
    project.run_steps(&line("never"), "").has(2, &["never fired"]);
    let stall = r#"{"at": "0s", "do": {"stall": {"node": "bank", "at": "audit", "span": "1ms"}}}"#;
    project.run_steps(stall, "").has(0, &["no thread has been held"]);
}

#[test]
fn wrong_names_never_pass() {
    let project = C.build();
    let done = project.run_steps(&power_loss_at("sevre", 1), "");
    assert!(done.0 != 0 && done.1.contains("no program has code for `sevre`"), "{}", done.1);
    project.run_steps(&power_loss_at("bank.c:x", 1), "").has(2, &["steps.json", "names no code"]);
    project.run("sweep --focus sevre").has(2, &["the focus `sevre` matches no"]);
    project.run("sweep --focus since:nothing").has(2, &["name a commit"]);
}

#[test]
fn focus_strikes_the_changed_function() {
    let project = C.build();
    project.write(C.0, C.1.replace("// window", ""));
    let git = "git init -q && git add bank.c && git -c user.name=a -c user.email=a@b commit -qm a";
    project.shell(git, "").has(0, &[]);
    project.run("sweep --seeds 0..1 --focus since:HEAD").has(0, &["no code of the focus"]);
    project.write(C.0, C.1);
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
    let project = Bank(C.0, source, "cc -O2 -fcf-protection=none bank.c -o bank").build();
    for (is_early, value) in [(true, "by 1."), (false, "by 5.")] {
        let stall = format!(r#""at": "load", "span": "145ms", "until-overtaken": {is_early}"#);
        let step = format!(r#"{{"at": "0s", "do": {{"stall": {{"node": "bank", {stall}}}}}}}"#);
        project.run_steps(&step, "").has(10, &[value, "about to use from 0 to 1"]);
    }
}
