//! Turns the command lines of the file into programs for one machine.
//!
//! The builder of `protosim.toml` makes a `Scope` for each machine. Resolving a line fills in its
//! placeholders and splits it into words. Without a container image, the program is also looked up
//! on the host, and its directory becomes visible to the machines.

use std::cell::RefCell;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::config::Program;
use protosim_kernel::Command;

use crate::lookup::{Environment, Lookup, parse_in_image};
use crate::placeholders::{Values, fill};
use crate::secrets::Finder;
use crate::value::{OneOrMany, Result, Spanned, Text};

/// The context of the commands on one machine.
#[derive(Clone, Debug)]
pub struct Scope {
    /// The placeholders, including the machine's own `{name}`, `{index}` and `{address}`.
    pub values: Values,
    /// The environment variables that the file gives its programs.
    pub environment: Environment,
    /// If the machine has an image: the user, the environment and the directory of its programs.
    pub base: Option<Command>,
    /// If the machine has no image: the working directory of its programs, unless that is `/data`.
    pub(crate) directory: Option<String>,
    /// The paths and contents of the machine's first files. Commands may name these as programs.
    pub(crate) files: Vec<(String, String)>,
    /// All machines share this lookup, and so see the same directories of the host.
    pub(crate) lookup: Rc<RefCell<Lookup>>,
    /// Collects the secrets in the commands of all machines.
    pub(crate) secrets: Rc<RefCell<Finder>>,
}

impl Scope {
    /// Returns a copy of this scope with one more placeholder.
    #[must_use]
    pub fn with(&self, name: &str, value: &str) -> Self {
        let mut scope = self.clone();
        scope.values.insert(name.to_owned(), value.to_owned());
        scope
    }

    /// The program of a command line in the file.
    pub fn program(&self, text: &Text) -> Result<Arc<Program>> {
        self.program_at(text.get_ref(), text.span())
    }

    /// The program of any command line. Errors point at `span`.
    pub fn program_at(&self, line: &str, span: Range<usize>) -> Result<Arc<Program>> {
        self.resolve(line).map(Arc::new).map_err(|error| error.at(span))
    }

    /// The programs of an optional key that takes one command line or several.
    pub(crate) fn programs(
        &self,
        lines: Option<&Spanned<OneOrMany<String>>>,
    ) -> Result<Vec<Arc<Program>>> {
        let Some(lines) = lines else { return Ok(Vec::new()) };
        lines.get_ref().0.iter().map(|line| self.program_at(line, lines.span())).collect()
    }

    fn resolve(&self, line: &str) -> Result<Program> {
        let line = fill(line, &self.values)?;
        let words = shlex::split(&line).unwrap_or_else(|| vec![line.clone()]);
        self.secrets.borrow_mut().scan_arguments(&words);
        if let Some(base) = &self.base {
            return parse_in_image(base, &line);
        }

        let is_own = |path: &str| {
            path.starts_with("/data/") || self.files.iter().any(|(own, _)| own == path)
        };
        let mut program =
            self.lookup.borrow_mut().program(&line, self.environment.clone(), is_own)?;
        if let Some(directory) = &self.directory {
            program.command.directory.clone_from(directory);
        }
        Ok(program)
    }

    /// Lets machines read a directory of the host. Returns its absolute path.
    pub(crate) fn show(&self, directory: &str) -> Result<String> {
        Ok(self.lookup.borrow_mut().show(directory)?.display().to_string())
    }

    /// Lets machines see the host programs that a shell line names, as far as they exist.
    pub fn expose_programs(&self, line: &str) {
        // In a line with shell syntax, each word is looked up.
        self.lookup.borrow_mut().command(&format!("true; {line}"), |_| true).ok();
    }

    /// All host programs with this name, the preferred one first.
    pub fn candidates(&self, program: &str) -> Vec<PathBuf> {
        self.lookup.borrow().candidates(program)
    }
}
