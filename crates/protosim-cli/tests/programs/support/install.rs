//! Installs the test runners and web frameworks that `supported.toml` lists.
//!
//! The variable `SUPPORTED_VERSION` chooses `oldest`, `newest` (the default) or `latest`. Packages
//! from pip and conda-forge stay in `target/tmp/installed`, where later tests find them again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::{Project, exit};

const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../protosim-plugins/supported.toml");

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Registry {
    Pypi,
    Npm,
    CondaForge,
    Debian,
}

#[derive(Deserialize)]
struct Entry {
    registry: Registry,
    package: Option<String>,
    oldest: String,
    newest: String,
    #[serde(default)]
    with: Vec<String>,
    with_oldest: Option<Vec<String>>,
}

/// The release of an entry that this run of the tests uses.
struct Release {
    registry: Registry,
    package: String,
    /// `None` for the latest release.
    version: Option<String>,
    with: Vec<String>,
}

impl Release {
    fn of(key: &str) -> Self {
        let sections: BTreeMap<String, BTreeMap<String, Entry>> =
            toml::from_str(&fs::read_to_string(TABLE).unwrap()).unwrap();
        let entry = sections.into_values().find_map(|mut section| section.remove(key));
        let entry = entry.unwrap_or_else(|| panic!("{TABLE} has no entry `{key}`"));
        let choice = std::env::var_os("SUPPORTED_VERSION").unwrap_or_default();
        let (version, with) = match choice.to_str().unwrap() {
            "oldest" => (Some(entry.oldest), entry.with_oldest.unwrap_or(entry.with)),
            "newest" | "" => (Some(entry.newest), entry.with),
            "latest" => (None, entry.with),
            other => panic!("SUPPORTED_VERSION is `{other}`, not oldest, newest or latest"),
        };
        let package = entry.package.unwrap_or_else(|| key.to_owned());
        Self { registry: entry.registry, package, version, with }
    }

    /// The arguments for an installer that puts `separator` before a version.
    fn arguments(&self, separator: &str) -> String {
        let own = match &self.version {
            Some(version) => format!("{}{separator}{version}", self.package),
            None => self.package.clone(),
        };
        [&[own], &self.with[..]].concat().join(" ")
    }
}

impl Project {
    /// Installs an entry of `supported.toml`, and puts its programs on the project's `PATH`.
    /// Returns the directory that it is installed in.
    #[expect(clippy::print_stdout, reason = "a test's output must say which release is the latest")]
    pub(crate) fn install(&mut self, key: &str) -> PathBuf {
        let release = Release::of(key);
        let Release { package, version, .. } = &release;
        let (directory, show_version) = match release.registry {
            Registry::CondaForge => {
                let create = "micromamba create --yes --quiet --channel conda-forge --prefix";
                let prefix = self.install_once(&release, create, &release.arguments("=="));
                let records = prefix.join("conda-meta");
                (prefix, format!("cd {}; ls {package}-[0-9]*", records.display()))
            }
            Registry::Pypi => {
                self.install("unittest");
                let pip = format!("&& $PREFIX/bin/pip install -q {}", release.arguments("=="));
                let prefix = self.install_once(&release, "python -m venv", &pip);
                (prefix, format!("pip list --format freeze | grep -i '^{package}=='"))
            }
            Registry::Npm => {
                let node = self.install("node");
                // A native package needs the headers of this Node.js, and no optimization.
                let build = format!(
                    "npm_config_nodedir={0} CFLAGS='-O0 -w' CXXFLAGS='-O0 -idirafter {0}/include'",
                    node.display()
                );
                let npm = "npm install --no-audit --no-fund --prefix .";
                self.shell(&format!("{build} {npm} {}", release.arguments("@"))).exits(exit::OK);
                (
                    self.directory.join("node_modules"),
                    format!("npm ls --depth 0 {package} 2>&1 | grep -o '{package}@.*'"),
                )
            }
            Registry::Debian => {
                let version = version.as_deref().unwrap_or("[0-9]*");
                let jars = PathBuf::from("/usr/share/java");
                (jars, format!("ls /usr/share/java/{package}-{version}.jar"))
            }
        };
        println!("installed: {}", self.shell(&show_version).exits(exit::OK).text.trim());
        directory
    }

    /// Runs `COMMAND $PREFIX REST`, unless another test has done so. Returns that prefix.
    fn install_once(&mut self, release: &Release, command: &str, rest: &str) -> PathBuf {
        let parent = Path::new(env!("CARGO_TARGET_TMPDIR")).join("installed");
        let name = release.arguments("-").replace([' ', '='], "-");
        let prefix = parent.join(&name);
        fs::create_dir_all(&parent).unwrap();
        let lock = File::create(parent.join(format!("{name}.lock"))).unwrap();
        lock.lock().unwrap();
        let script = format!(
            "PREFIX={}; test -e $PREFIX/complete && exit
            rm -rf $PREFIX && {command} $PREFIX {rest} && touch $PREFIX/complete",
            prefix.display()
        );
        self.shell(&script).exits(exit::OK);
        self.programs.insert(0, prefix.join("bin"));
        prefix
    }
}
