//! The files of users: no command destroys one, and each is read as an editor may have saved it.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tempfile::TempDir;
use vsr_tests::command::{Done, isolated, run_in, vsr_sim};

/// A scenario that fails: it expects a view that no replica reaches.
const FAILING: &str = r#"{
  "format": 1,
  "cluster": { "replicas": 1, "clients": 1 },
  "steps": [{ "at": "60ms", "do": { "expect": { "nodes": "r0", "view": 7 } } }]
}
"#;

const SWEEP: &str = "sweep --seeds 0..1 --profile calm --requests 2 --jobs 1";

/// A directory with the scenario `story.json`.
struct Workspace(TempDir);

impl Workspace {
    fn new() -> Self {
        let workspace = Self(tempfile::tempdir().unwrap());
        workspace.write("story.json", FAILING);
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), contents).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    #[track_caller]
    fn exits(&self, code: i32, line: &str) -> Done {
        let done = run_in(self.0.path(), &Vec::from_iter(line.split(' ')));
        assert_eq!(done.code, code, "{line}\n{}{}", done.printed, done.said);
        done
    }
}

/// The text as Windows PowerShell saves it.
fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn an_output_option_refuses_a_foreign_file_before_the_first_run() {
    let page = "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n";
    let junit = r#"<?xml version="1.0"?><testsuites name="pytest tests"></testsuites>"#;
    let sweep = format!("{SWEEP} --out out");
    let cases = [
        ("run story.json --report index.html", "index.html", page),
        ("run story.json --report story.json", "story.json", FAILING),
        ("run --seed 0 --write-scenario story.json", "story.json", FAILING),
        ("run story.json --out out", "out/summary.json", r#"{"format": 1}"#),
        ("shrink story.json --out story.json", "story.json", FAILING),
        ("shrink story.json --out index.json", "index.html", page),
        ("explore --out out", "out/summary.json", "[]"),
        ("merge other --out out", "out/junit.xml", junit),
        (&sweep, "out/junit.xml", junit),
        (&sweep, "out/report.html", page),
        (&sweep, "out", "notes"),
    ];
    for (line, name, text) in cases {
        let workspace = Workspace::new();
        workspace.write(name, text);
        let done = workspace.exits(2, line);
        assert!(done.printed.is_empty() && done.said.contains(name), "{line}: {}", done.said);
        assert_eq!(workspace.read(name), text, "{line}");
    }
}

#[test]
fn a_command_replaces_its_own_earlier_output() {
    let workspace = Workspace::new();
    for _ in 0..2 {
        workspace.exits(10, "run story.json --report a.html --write-scenario copy.json --out run");
        workspace.exits(10, "shrink story.json --runs 3 --out small.json");
        workspace.exits(0, &format!("{SWEEP} --out all --resume"));
        workspace.exits(0, "merge all --out all");
    }
}

#[test]
fn a_resumed_sweep_deletes_only_its_own_failures() {
    let workspace = Workspace::new();
    workspace.exits(10, "run story.json --out earlier");
    let failures = fs::read_dir(workspace.path("earlier/failures")).unwrap();
    let failure = failures.last().unwrap().unwrap().path();

    let sweep = "sweep --seeds 0..1 --regressions kept --out out --resume";
    workspace.write("kept/story.json", FAILING);
    workspace.exits(10, sweep);
    let kept = ["monday/README.md", "0123456789abcdef-seed-7/notes.txt"];
    for name in kept {
        workspace.write(&format!("out/failures/{name}"), "mine");
    }
    let unlisted = workspace.path("out/failures/0123456789abcdef-seed-8");
    fs::rename(failure, &unlisted).unwrap();

    workspace.exits(10, sweep);
    for name in kept {
        assert_eq!(workspace.read(&format!("out/failures/{name}")), "mine");
    }
    assert!(!unlisted.exists());
}

#[test]
fn formatting_keeps_a_link_and_a_mode() {
    let workspace = Workspace::new();
    let story = workspace.path("story.json");
    fs::set_permissions(&story, fs::Permissions::from_mode(0o600)).unwrap();
    symlink("story.json", workspace.path("link.json")).unwrap();

    workspace.exits(0, "scenario format link.json");

    assert!(workspace.path("link.json").is_symlink());
    assert_ne!(workspace.read("story.json"), FAILING);
    assert_eq!(fs::metadata(story).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_report_on_standard_output_joins_what_the_shell_has_redirected() {
    let workspace = Workspace::new();
    workspace.write("log", "earlier\n");
    let log = File::options().append(true).open(workspace.path("log")).unwrap();
    let mut command = isolated(vsr_sim());
    command.current_dir(workspace.0.path()).args(["run", "story.json", "--report", "/dev/stdout"]);

    assert_eq!(command.stdout(log).status().unwrap().code(), Some(10));

    let log = workspace.read("log");
    assert!(log.starts_with("earlier\nFAIL") && log.ends_with("</html>\n"), "{log}");
}

#[test]
fn scenarios_and_known_files_may_have_a_byte_order_mark() {
    let workspace = Workspace::new();
    let hash = |name: &str| {
        workspace.exits(10, &format!("run {name} --format json")).record()["trace_hash"].clone()
    };
    workspace.write("marked.json", format!("\u{feff}{FAILING}"));
    workspace.write("wide.json", utf16(FAILING));
    assert_eq!(["marked.json", "wide.json"].map(hash), ["story.json"; 2].map(hash));

    workspace.write("known", utf16("# accepted failures\n"));
    workspace.exits(0, &format!("{SWEEP} --known known"));
    workspace.write("known", b"# accepted by \xc9mile\n");
    let said = workspace.exits(2, &format!("{SWEEP} --known known")).said;
    assert!(said.contains("known: line 1 is not UTF-8 text"), "{said}");
}

#[test]
fn no_regression_is_skipped_silently() {
    let workspace = Workspace::new();
    let sweep = format!("{SWEEP} --regressions kept");
    workspace.write("kept/story.json.txt", FAILING);
    workspace.write("kept/crash.json", r#"{"crash": {}}"#);
    let said = workspace.exits(0, &sweep).said;
    assert!(said.contains("story.json.txt: its name does not end in .json"), "{said}");
    assert!(said.contains("crash.json: it belongs to `protosim crash`"), "{said}");

    workspace.write("kept/STORY.JSON", utf16(FAILING));
    workspace.exits(10, &sweep);
}

#[test]
fn a_guided_search_that_is_killed_leaves_its_corpus_and_the_users_files() {
    let workspace = Workspace::new();
    // Its name is a signature, and not the hash of its content.
    let own = "corpus/profile-calm/0123456789abcdef.json";
    workspace.write(own, r#"{"format": 1, "steps": []}"#);
    let mut command = isolated(vsr_sim());
    command.current_dir(workspace.0.path()).stdout(Stdio::null()).stderr(Stdio::null());
    let line = "sweep --duration 4m --profile calm --jobs 1 --corpus corpus";
    let mut child = command.args(line.split(' ')).spawn().unwrap();

    let count = |corpus: &Path| fs::read_dir(corpus).unwrap().count();
    while count(&workspace.path("corpus/profile-calm")) < 3 {
        assert!(child.try_wait().unwrap().is_none(), "the search has ended without a save");
        std::thread::yield_now();
    }
    child.kill().unwrap();
    assert_eq!(child.wait().unwrap().code(), None, "it was killed");

    let done = workspace.exits(0, &line.replace("4m", "1s"));
    assert!(!done.printed.contains("skipped"), "{}", done.printed);
    assert!(workspace.path(own).exists());
}

#[test]
fn input_beyond_a_limit_is_refused() {
    let workspace = Workspace::new();
    for command in ["explore", "mutate"] {
        let said = workspace.exits(2, &format!("{command} --seeds 0..")).said;
        assert!(said.contains("at most 100,000 seeds"), "{said}");
    }
    workspace
        .write("long.json", r#"{"format": 1, "workload": {"requests": 10000001}, "steps": []}"#);
    let said = workspace.exits(2, "run long.json").said;
    assert!(said.contains("a workload has at most 10000000"), "{said}");

    workspace.write("kept/deep.json", "[".repeat(100_000));
    let said = workspace.exits(2, &format!("{SWEEP} --regressions kept")).said;
    assert!(said.contains("deep.json:1:128: recursion limit exceeded"), "{said}");
}
