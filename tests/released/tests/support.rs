//! Finds the released files, and runs today's commands on copies of them.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use vsr_tests::command::{Done, isolated, protosim, vsr_sim};

/// A file or a directory of the release.
pub(crate) fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("0.2.0").join(name)
}

/// All files below a directory, in a fixed order.
pub(crate) fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(files_below(&path));
        } else {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// The code blocks of the released manual in this language, each with its page.
pub(crate) fn code_blocks(language: &str) -> Vec<(String, String)> {
    let manual = released("manual");
    let mut blocks = Vec::new();
    for path in files_below(&manual) {
        let page = path.strip_prefix(&manual).unwrap().display().to_string();
        let text = fs::read_to_string(&path).unwrap();
        for rest in text.split(&format!("```{language}\n")).skip(1) {
            let (block, _) = rest.split_once("```").unwrap();
            blocks.push((page.clone(), block.to_owned()));
        }
    }
    blocks
}

/// A scratch directory in which commands run.
pub(crate) struct Project(TempDir);

impl Project {
    pub(crate) fn empty() -> Self {
        Self(tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap())
    }

    /// A copy of a directory of the release.
    pub(crate) fn copy_of(name: &str) -> Self {
        let project = Self::empty();
        let original = released(name);
        for file in files_below(&original) {
            let copy = project.path().join(file.strip_prefix(&original).unwrap());
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::copy(file, copy).unwrap();
        }
        project
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Runs a command line that begins with the name of one of our executables.
    pub(crate) fn run(&self, line: &str) -> Done {
        self.run_words(&shlex::split(line).unwrap())
    }

    pub(crate) fn run_words(&self, words: &[String]) -> Done {
        let (program, arguments) = words.split_first().unwrap();
        let mut command = match program.as_str() {
            "protosim" => isolated(&protosim()),
            "vsr-sim" => isolated(vsr_sim()),
            "linearizability" => isolated(&protosim().with_file_name("linearizability")),
            other => panic!("{other} is not one of our commands"),
        };
        command.args(arguments).current_dir(self.path());
        command.env("XDG_CACHE_HOME", self.path().join("target/cache"));
        // Preparing in-process calls takes most of a short command of an unoptimized build.
        command.env("PROTOSIM_IN_PROCESS", "0");
        Done::of(command.output().unwrap())
    }

    /// Runs a command line that must end with this exit code.
    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32) -> Done {
        let done = self.run(line);
        assert_eq!(done.code, code, "{line}\n{}{}", done.printed, done.said);
        done
    }
}
