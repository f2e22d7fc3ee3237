//! Builds one `vsr-sim` that contains many planted bugs. The variable `PLANTED` selects one by its
//! id.
//!
//! Cargo builds the clean simulator. Then `rustc` compiles a changed copy of `vsr-core` and
//! `vsr-sim` against the dependencies of that build. Cargo would compile them again for a copy.

use std::collections::BTreeMap;
use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::schema::Schema;
use super::simulator::text;
use super::{PROBE_SEEDS, Patch, Simulator};
use crate::command::cargo_build;

/// The root of the workspace.
#[must_use]
pub fn workspace() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the tests are a directory of the workspace").to_path_buf()
}

/// The simulators of one checkout, with and without planted bugs.
#[derive(Clone, Debug)]
pub struct Mutants {
    /// The simulator as cargo builds it.
    pub clean: Simulator,
    /// The simulator that contains all bugs, with none selected.
    merged: Simulator,
}

impl Mutants {
    /// Builds optimized simulators in `target/mutants` of `checkout`, one call at a time.
    ///
    /// # Errors
    ///
    /// When a patch does not apply or compile, or changes runs although it is not selected.
    pub fn build(checkout: &Path, patches: &[Patch]) -> Result<Self, String> {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(checkout).args(["build", "--quiet", "--locked"]);
        cargo.args(["--profile", "quick", "-p", "vsr-sim"]);
        let options =
            ["-Copt-level=2", "-Clto=off", "-Ccodegen-units=16", "-Cincremental=../cache"];
        Self::compile(checkout, patches, &checkout.join("target/mutants"), cargo, &options)
    }

    /// Builds in `directory` from what `cargo test` has compiled, for a few hundred seeds.
    ///
    /// # Errors
    ///
    /// As [`Mutants::build`].
    pub fn build_in_test(directory: &Path, patches: &[Patch]) -> Result<Self, String> {
        Self::compile(&workspace(), patches, directory, cargo_build(), &[])
    }

    /// The simulator with the bug of one of the patches that were built.
    #[must_use]
    pub fn with(&self, patch: &Patch) -> Simulator {
        let directory = self.merged.directory.join(&patch.id);
        Simulator { bug: Some(patch.id.clone()), directory, ..self.merged.clone() }
    }

    fn compile(
        checkout: &Path,
        patches: &[Patch],
        directory: &Path,
        mut cargo: Command,
        options: &[&str],
    ) -> Result<Self, String> {
        let directory = checked(directory, std::path::absolute(directory))?;
        let (sources, runs) = (directory.join("sources"), directory.join("runs"));
        plant(checkout, patches, &sources)?;
        let built = Built::of(&run(cargo.arg("--message-format=json-render-diagnostics"))?)?;
        let simulator = |name: &str| Simulator {
            executable: directory.join(format!("{name}{EXE_SUFFIX}")),
            bug: None,
            directory: runs.join(name),
        };
        let mutants = Self { clean: simulator("clean"), merged: simulator("vsr-sim") };
        checked(&built.executable, fs::copy(&built.executable, &mutants.clean.executable))?;

        let rustc = || built.rustc(&sources, options);
        let (core, sim) =
            ("--extern=vsr_core=libvsr_core.rlib", "--extern=vsr_sim=libvsr_sim.rlib");
        run(rustc().args([
            "--crate-type=lib",
            "--crate-name=vsr_core",
            "--cfg=feature=\"service\"",
            "vsr-core/src/lib.rs",
        ]))?;
        run(rustc().args([
            "--crate-type=lib",
            "--crate-name=vsr_sim",
            "vsr-sim/src/lib.rs",
            core,
        ]))?;
        run(rustc()
            .args(["vsr-sim/src/main.rs", core, sim, "-o"])
            .arg(&mutants.merged.executable))?;

        empty(&mutants.clean.directory)?;
        empty(&mutants.merged.directory)?;
        patches.iter().try_for_each(|patch| empty(&mutants.with(patch).directory))?;
        let hash = |simulator: &Simulator| {
            let sweep = simulator.count_failures(&format!("0..{PROBE_SEEDS}"), "swarm", &[])?;
            sweep["trace_hash"]
                .as_str()
                .map(str::to_owned)
                .ok_or_else(|| "no trace hash".to_owned())
        };
        if hash(&mutants.merged)? != hash(&mutants.clean)? {
            return Err("a patch changes runs although it is not selected".to_owned());
        }
        Ok(mutants)
    }
}

/// The results of a build by cargo.
#[derive(Debug)]
struct Built {
    executable: PathBuf,
    /// The output of the build script of `vsr-sim`.
    out_dir: String,
    /// The files of all libraries that are not compiled again, by name.
    libraries: BTreeMap<String, String>,
}

impl Built {
    fn of(messages: &str) -> Result<Self, String> {
        let (mut executable, mut out_dir, mut libraries) = (None, String::new(), BTreeMap::new());
        for message in messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok())
        {
            let name = text(&message["target"], "name");
            let file = message["filenames"][0].as_str().unwrap_or_default().to_owned();
            if name == "vsr-sim" {
                executable = message["executable"].as_str().map(PathBuf::from);
            } else if file.ends_with(".rlib") && !matches!(&*name, "vsr_core" | "vsr_sim") {
                libraries.insert(name, file);
            } else if text(&message, "out_dir").contains("vsr-sim-") {
                out_dir = text(&message, "out_dir");
            }
        }
        Ok(Self { executable: executable.ok_or("cargo built no vsr-sim")?, out_dir, libraries })
    }

    fn rustc(&self, sources: &Path, options: &[&str]) -> Command {
        let mut rustc = Command::new(Path::new(env!("CARGO")).with_file_name("rustc"));
        rustc.current_dir(sources).env("OUT_DIR", &self.out_dir).args(options);
        // A planted bug may leave a result unused.
        rustc.args(["--edition=2024", "--cap-lints=allow", "-Coverflow-checks=on"]);
        rustc.args(["-Cdebug-assertions=off", "-Cembed-bitcode=no", "-Cstrip=debuginfo", "-L."]);
        rustc.arg("-L").arg(self.executable.with_file_name("deps"));
        rustc.args(self.libraries.iter().map(|(name, file)| format!("--extern={name}={file}")));
        rustc
    }
}

/// Copies the sources of `checkout` to the absolute path `sources`, with the bugs of all `patches`.
fn plant(checkout: &Path, patches: &[Patch], sources: &Path) -> Result<(), String> {
    let read =
        |root: &Path, file: &str| checked(file.as_ref(), fs::read_to_string(root.join(file)));
    let write =
        |file: &str, text: String| checked(file.as_ref(), fs::write(sources.join(file), text));
    empty(sources)?;
    for directory in ["vsr-core/src", "vsr-sim/src"] {
        checked(sources, copy(&checkout.join(directory), &sources.join(directory)))?;
    }
    let mut schemas = BTreeMap::new();
    for (number, patch) in (1..).zip(patches) {
        let named = |error| format!("{}: {error}", patch.id);
        let mut apply = Command::new("git");
        // Inside a repository, git would silently skip files that are not below its root.
        apply.current_dir(sources).env("GIT_CEILING_DIRECTORIES", sources.with_file_name(""));
        let changes = run(apply.args(["apply", "--numstat", "--apply"]).arg(&patch.path));
        for file in changes.map_err(named)?.lines().filter_map(|line| line.split('\t').nth(2)) {
            let original = read(checkout, file)?;
            let schema = schemas.entry(file.to_owned()).or_insert_with(|| Schema::new(&original));
            schema.add(number, &read(sources, file)?).map_err(named)?;
            write(file, original)?;
        }
    }
    schemas.iter().try_for_each(|(file, schema)| write(file, schema.source()))?;

    let append = |file, line| write(file, read(sources, file)? + line);
    append("vsr-core/src/lib.rs", "pub static mut PLANTED: usize = 0;\n")?;
    append("vsr-sim/src/lib.rs", "use vsr_core::PLANTED;\n")?;
    let ids: Vec<&str> = patches.iter().map(|patch| &*patch.id).collect();
    let main = format!(
        r#"mod clean {{ {} }}
        fn main() -> std::process::ExitCode {{
            if let Ok(id) = std::env::var("PLANTED") {{
                let index = {ids:?}.iter().position(|it| *it == id).expect("a bug of this build");
                unsafe {{ vsr_core::PLANTED = index + 1 }};
            }}
            clean::main()
        }}"#,
        read(sources, "vsr-sim/src/main.rs")?.replace("fn main", "pub fn main")
    );
    write("vsr-sim/src/main.rs", main)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_file() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))
    })
}

/// Creates a directory, or removes its contents.
fn empty(directory: &Path) -> Result<(), String> {
    if directory.exists() {
        checked(directory, fs::remove_dir_all(directory))?;
    }
    checked(directory, fs::create_dir_all(directory))
}

/// Runs a command and returns its output.
fn run(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{name}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// Names the file of an error.
fn checked<T>(path: &Path, result: io::Result<T>) -> Result<T, String> {
    result.map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_patch_applies_to_the_current_sources() {
        let directory = tempfile::tempdir().unwrap();
        let patches = Patch::with_undetected(&[]).unwrap();
        plant(&workspace(), &patches, &directory.path().join("sources")).unwrap();
    }
}
