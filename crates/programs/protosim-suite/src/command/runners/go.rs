//! `go test`: builds on the host, and simulates the test executable of each package.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use protosim_cluster::suite::Overlap;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::identity_of_text;
use protosim_workloads::suite::{Harness, NativeRunner, Reporting};
use tempfile::TempDir;

use super::{Runner, starts};
use crate::command::build::{BuildDirectory, cache_error, output_option_error};
use crate::command::mirror::copy_if_changed;
use crate::command::parallelism::has_one_worker;
use crate::command::plan::{Plan, Process, file_name};
use crate::command::recorder::Recorder;

pub(super) const RUNNER: Runner = Runner { recognizes: |words| starts(words, &["go"]), plan };

/// `go test` omits the symbols that gdb needs.
const KEEP_SYMBOLS: &str = "-ldflags=-s=false -w=false -compressdwarf=false";

/// With these options, `go` itself creates a file or leaves the test executable in the project.
const OUTPUT_OPTIONS: [&str; 8] = [
    "blockprofile",
    "c",
    "coverprofile",
    "cpuprofile",
    "memprofile",
    "mutexprofile",
    "o",
    "pkgdir",
];

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    if words.get(1).is_none_or(|word| word != "test") {
        return Err(Diagnostic::new("this Go subcommand is not supported")
            .hint("use `go test`, or name an executable that you have built"));
    }
    check_options(words, host)?;

    let build = BuildDirectory::open("go", &format!("{} {words:?}", host.directory))?;
    let work = TempDir::new_in(&build.path).map_err(cache_error)?;
    let mut go = Command::new(&words[0]);
    // With `-work`, the executables outlive the command.
    go.args(["test", "-work", "-vet=off", "-exec", &Recorder::command()]);
    if !host.variables.get("GOFLAGS").is_some_and(|flags| flags.contains("-ldflags")) {
        go.arg(KEEP_SYMBOLS);
    }
    go.args(&words[2..]).env("GOTMPDIR", work.path());
    go.env("GOCACHE", build.path.with_file_name("go-cache"));

    let mut processes = build.record(go)?.tests()?;
    let work = work.path().to_string_lossy();
    for process in &mut processes {
        keep_executable(process, &build.path).map_err(cache_error)?;
        // Coverage files would go to the temporary directory. Only `-v` names the tests that pass.
        process.words.retain(|word| !word.contains(&*work) && !word.starts_with("-test.v="));
        process.words.insert(1, "-test.v=true".to_owned());
        if can_split(&process.words) {
            process.harness = Some(Harness::Go);
        }
        let package = process.directory.strip_prefix(&format!("{}/", host.directory));
        process.label = Some(package.unwrap_or_else(|| file_name(&process.directory)).to_owned());
    }
    let can_reorder = processes.iter().all(|process| process.harness.is_some());
    let native = can_reorder.then(|| NativeRunner::Go(words.to_vec()));
    let defaults = host.variables.get("GOFLAGS").map_or("", String::as_str).split_whitespace();
    let options = Vec::from_iter(defaults.map(str::to_owned).chain(words.iter().cloned()));
    let plan = Plan { native, ..Plan::new(processes, Reporting::Output) };
    Ok(plan.with_overlap(Overlap::Files, has_one_worker(&options, &["-p", "--p"])))
}

/// In a filter such as `A/b|C`, the subtests to run differ between the tests.
fn can_split(words: &[String]) -> bool {
    let is_mixed =
        |word: &String| word.starts_with("-test.run=") && word.contains('/') && word.contains('|');
    !words.iter().any(is_mixed)
}

fn check_options(words: &[String], host: &HostEnvironment) -> Result<(), Diagnostic> {
    let defaults = host.variables.get("GOFLAGS").map_or("", String::as_str).split_whitespace();
    let words = defaults.chain(words.iter().map(String::as_str));
    for option in words.filter(|word| word.starts_with('-')) {
        let name = option.trim_start_matches('-').trim_start_matches("test.");
        match name.split('=').next().unwrap_or_default() {
            // The rest is for the tests.
            "args" => break,
            "exec" => {
                let error = Diagnostic::new("protosim needs `-exec` itself");
                return Err(error.hint("remove that option"));
            }
            name if OUTPUT_OPTIONS.contains(&name) => return Err(output_option_error(option)),
            _ => {}
        }
    }
    Ok(())
}

/// Gives the executable a path that is the same after each build, so that its runs repeat.
fn keep_executable(process: &mut Process, build: &Path) -> io::Result<()> {
    let directory = build.join(format!("{:016x}", identity_of_text(&process.directory)));
    fs::create_dir_all(&directory)?;
    let kept = directory.join(file_name(&process.words[0]));
    copy_if_changed(process.words[0].as_ref(), &kept)?;
    process.words[0] = kept.display().to_string();
    Ok(())
}
