//! A scratch directory with a `protosim.toml`, and the ways to run commands in it.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use test_effort::quick_or_full;

use super::{CALM, Output, exit};

const PROTOSIM: &str = env!("CARGO_BIN_EXE_protosim");

/// A directory below `target/tmp`. It stays after the test, so that a failure can be inspected.
pub(crate) struct Project {
    pub(crate) directory: PathBuf,
    /// The directories that precede the usual `PATH` of the project's commands.
    pub(super) programs: Vec<PathBuf>,
}

impl Project {
    /// Each test has its own directory, so `name` only tells apart the projects of one test.
    pub(crate) fn empty(name: &str) -> Self {
        let test = std::thread::current().name().unwrap().replace("::", "/");
        let directory =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join("programs").join(test).join(name);
        fs::remove_dir_all(&directory).ok();
        fs::create_dir_all(&directory).unwrap();
        Self { directory, programs: Vec::new() }
    }

    pub(crate) fn new(name: &str, config: &str) -> Self {
        let project = Self::empty(name);
        project.write("protosim.toml", config);
        project
    }

    /// A project with a Compose file, and an image that has a shell and the file `/seed/a`.
    ///
    /// In `services`, the YAML alias `*sh` is a container whose command is a script.
    pub(crate) fn compose(services: &str, config: &str) -> Self {
        let project = Self::new("shop", &format!("compose = 'compose.yaml'\n{config}"));
        let start = "x-sh: &sh {image: 'oci:image', entrypoint: [sh, -ec]}\nservices:";
        // Compose would otherwise interpolate the scripts' variables.
        project.write("compose.yaml", [start, &services.replace('$', "$$")].concat());
        for (name, contents) in project.shell_image() {
            project.write(name, contents);
        }
        project
    }

    /// The names and the contents of the files in the image of [`Self::compose`]. Only the first
    /// project that needs the image builds it.
    fn shell_image(&self) -> &'static [(String, Vec<u8>)] {
        static FILES: OnceLock<Vec<(String, Vec<u8>)>> = OnceLock::new();
        FILES.get_or_init(|| {
            self.build_image(
                "programs sh sleep cat ln mv rm mkdir getent flock
                mkdir files/seed; touch files/seed/a; layer; commit",
            );
            let read = |name: &str| (name.to_owned(), fs::read(self.directory.join(name)).unwrap());
            self.shell("find image -type f").exits(exit::OK).text.lines().map(read).collect()
        })
    }

    /// Builds `oci:image` with the shell functions of `image.sh`.
    pub(crate) fn build_image(&self, commands: &str) {
        self.shell(&format!("{}{commands}", include_str!("image.sh"))).exits(exit::OK);
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        let path = self.directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }

    pub(crate) fn write_executable(&self, name: &str, contents: impl AsRef<[u8]>) {
        self.write(name, contents);
        fs::set_permissions(self.directory.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.directory.join(name)).unwrap()).into_owned()
    }

    /// Replaces a string in `protosim.toml`, which must contain it.
    #[track_caller]
    pub(crate) fn edit_config(&self, old: &str, new: &str) {
        let config = self.read("protosim.toml");
        assert!(config.contains(old), "no `{old}` in:\n{config}");
        self.write("protosim.toml", config.replace(old, new));
    }

    pub(crate) fn append_config(&self, lines: &str) {
        self.write("protosim.toml", format!("{}\n{lines}", self.read("protosim.toml")));
    }

    /// Runs `protosim` with arguments that are separated by single spaces.
    pub(crate) fn run(&self, arguments: &str) -> Output {
        self.run_with(&[], arguments)
    }

    /// Runs `protosim` with additional environment variables.
    pub(crate) fn run_with(&self, variables: &[(&str, &Path)], arguments: &str) -> Output {
        let mut command = self.command(PROTOSIM);
        command.envs(variables.iter().copied()).args(arguments.split(' '));
        Output::new(command.output().unwrap(), &self.directory)
    }

    pub(crate) fn run_calm_with_logs(&self) -> Output {
        self.run(&format!("{CALM} --logs -"))
    }

    /// Writes the scenario `steps.json` with these comma-separated steps, and runs it.
    pub(crate) fn run_steps(&self, steps: &str, arguments: &str) -> Output {
        self.write("steps.json", format!(r#"{{"format": 1, "steps": [{steps}]}}"#));
        self.run(format!("run steps.json {arguments}").trim_end())
    }

    /// Tries each mistake, after `prefix`, as the `protosim.toml`. Returns all errors for a
    /// snapshot.
    #[track_caller]
    pub(crate) fn config_errors(&self, prefix: &str, mistakes: &[&str]) -> String {
        let mut errors = String::new();
        for mistake in mistakes {
            self.write("protosim.toml", format!("{prefix}\n{mistake}\n"));
            errors += &self.run("sweep").error_for(mistake);
        }
        errors
    }

    /// Starts a shell script on the host, in which `$PROTOSIM` is the executable. The script's
    /// stderr goes to its stdout.
    pub(crate) fn spawn(&self, script: &str) -> Child {
        self.command("sh")
            .args(["-c", &format!("exec 2>&1; {script}")])
            .env("PROTOSIM", PROTOSIM)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }

    /// Runs a script as [`Self::spawn`] does, and waits for it.
    pub(crate) fn shell(&self, script: &str) -> Output {
        self.shell_with_input(script, "")
    }

    /// Runs `protosim`, and the shell command `action` as soon as `condition` holds. Both can read
    /// the output so far in `target/log`, and have the process ID in `$pid`.
    pub(crate) fn run_and_meanwhile(
        &self,
        arguments: &str,
        condition: &str,
        action: &str,
    ) -> Output {
        self.shell(&format!(
            "mkdir -p target; : >target/log
            $PROTOSIM {arguments} >target/log 2>&1 & pid=$!
            until {condition}; do kill -0 $pid || break; sleep 0.02; done
            {action}
            wait $pid; code=$?; cat target/log; exit $code"
        ))
    }

    pub(crate) fn shell_with_input(&self, script: &str, input: &str) -> Output {
        let mut child = self.spawn(script);
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        Output::new(child.wait_with_output().unwrap(), &self.directory)
    }

    /// A command that keeps its caches and results in the project, and prints the same in any CI.
    fn command(&self, program: &str) -> Command {
        let usual = std::env::var_os("PATH").unwrap();
        let path = self.programs.iter().cloned().chain(std::env::split_paths(&usual));
        let mut command = Command::new(program);
        command
            .env("PATH", std::env::join_paths(path).unwrap())
            .current_dir(&self.directory)
            .env("XDG_CACHE_HOME", self.directory.join("target/cache"))
            // Preparing in-process calls takes most of a short command of an unoptimized build.
            .env("PROTOSIM_IN_PROCESS", quick_or_full("0", "1"))
            // nextest would run our Cargo, and not the one that the test has installed.
            .env_remove("CARGO")
            .env_remove("CARGO_TARGET_DIR")
            .env_remove("CLICOLOR_FORCE")
            .env_remove("GITHUB_ACTIONS");
        command
    }
}
