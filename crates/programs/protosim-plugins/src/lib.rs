//! The source code of the plugins that protosim loads into test runners and web frameworks.
//!
//! The plugins are written in Python, JavaScript and Java, and this crate only embeds them.
//! `docs/internals/plugins.md` describes how they are loaded, and the protocols that they speak.

/// One source file of a plugin.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The path of the file, relative to the directory in which the plugin is installed.
    pub name: &'static str,
    /// The contents of the file.
    pub text: &'static str,
}

impl Source {
    /// The path and the contents of this file when the plugin is installed in `directory`.
    #[must_use]
    pub fn installed_in(&self, directory: &str) -> (String, String) {
        (format!("{directory}/{}", self.name), self.text.to_owned())
    }
}

macro_rules! embed {
    ($directory:literal, $name:literal) => {
        Source { name: $name, text: include_str!(concat!("../", $directory, "/", $name)) }
    };
}

const PYTHON_REPORTER: Source = embed!("python", "protosim_reporter.py");

/// The plugin for pytest.
pub const PYTEST: [Source; 2] = [embed!("python", "protosim_pytest.py"), PYTHON_REPORTER];

/// The plugin for Python's `unittest`.
pub const UNITTEST: [Source; 2] = [embed!("python", "protosim_unittest.py"), PYTHON_REPORTER];

/// The plugins for Jest, Vitest, Mocha and `node --test`. Node.js must load `register.cjs`.
pub const NODE: &[Source] = &[
    embed!("node", "channel.cjs"),
    embed!("node", "jest.cjs"),
    embed!("node", "mocha.cjs"),
    embed!("node", "node_test.cjs"),
    embed!("node", "order.cjs"),
    embed!("node", "package.cjs"),
    embed!("node", "patch.cjs"),
    embed!("node", "register.cjs"),
    embed!("node", "reporter.cjs"),
    embed!("node", "uses.cjs"),
    embed!("node", "vitest.cjs"),
    embed!("node", "worker.cjs"),
];

/// The main class of the plugin for the JUnit Platform.
pub const JUNIT_PLATFORM: Source = embed!("java", "Platform.java");

/// The main class of the plugin for JUnit 4.
pub const JUNIT4: Source = embed!("java", "JUnit4.java");

/// An optional class for [`JUNIT_PLATFORM`], which loads Jupiter before the first test.
pub const JUPITER_WARMUP: Source = embed!("java", "Warmup.java");

/// The helper classes of both plugins for JUnit.
pub const JUNIT_SHARED: [Source; 5] = [
    embed!("java", "Parallelism.java"),
    embed!("java", "Progress.java"),
    embed!("java", "Reporter.java"),
    embed!("java", "Selection.java"),
    embed!("java", "Threads.java"),
];

/// The init script that makes Gradle describe its test tasks instead of running them.
pub const GRADLE_SCRIPT: Source = embed!("java", "record.gradle");

/// The plugins for web frameworks. Python must load `sitecustomize.py`, and Node.js must load
/// `node/register.cjs`.
pub const WEB: &[Source] = &[
    embed!("web", "node/register.cjs"),
    embed!("web", "node/channel.cjs"),
    embed!("web", "node/sqlite.cjs"),
    embed!("web", "sitecustomize.py"),
    embed!("web", "protosim_web/__init__.py"),
    embed!("web", "protosim_web/asgi.py"),
    embed!("web", "protosim_web/channel.py"),
    embed!("web", "protosim_web/django.py"),
    embed!("web", "protosim_web/flask.py"),
    embed!("web", "protosim_web/origin.py"),
    embed!("web", "protosim_web/pytest.py"),
    embed!("web", "protosim_web/runners.py"),
    embed!("web", "protosim_web/sqlalchemy.py"),
    embed!("web", "protosim_web/sqlite.py"),
    embed!("web", "protosim_web/wsgi.py"),
];

/// The module `protosim_job` for Python and Node.js, through which a worker can run its jobs.
pub const JOB_MODULES: [Source; 2] =
    [embed!("jobs", "protosim_job.py"), embed!("jobs", "protosim_job.js")];

/// The program that submits jobs through a function in Python.
pub const PYTHON_SUBMITTER: Source = embed!("jobs", "submit.py");

/// The program that submits jobs through a function in JavaScript.
pub const NODE_SUBMITTER: Source = embed!("jobs", "submit.cjs");
