//! CONTRACT, to be replaced.

use std::path::PathBuf;

use protosim_kernel::{Config, Machine};

/// The settings of a [`Host`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The directory that programs see as the host's `/`, such as an unpacked container image.
    pub root: PathBuf,
    /// Absolute paths that name the real host's directories even if `root` is another one.
    pub shared: Vec<String>,
    /// The most private memory of one process, in bytes.
    pub memory_limit: u64,
    /// The most CPU time that a thread may use between two calls.
    pub compute_limit: std::time::Duration,
}

impl Default for Options {
    fn default() -> Self {
        let compute_limit = std::time::Duration::from_secs(20);
        Self { root: "/".into(), shared: Vec::new(), memory_limit: 4 << 30, compute_limit }
    }
}

/// The real computer. It and its machines belong to the thread that made it (they are not `Send`).
#[derive(Debug)]
pub struct Host(std::rc::Rc<()>);

impl Host {
    /// Fails with reason and remedy if this computer cannot run programs: not Linux on x86-64, no seccomp.
    pub fn new(_options: Options) -> Result<Self, String> {
        Err(String::new())
    }

    /// A new machine. It takes about a millisecond.
    pub fn machine(&self, _config: Config, _seed: u64) -> Result<Machine, String> {
        Err(String::new())
    }

    /// The processor's model and the features that programs see, for the record of a failure.
    pub fn processor(&self) -> Vec<String> {
        Vec::new()
    }

    /// The paths and hashes of all executables and libraries that machines have mapped so far.
    pub fn programs(&self) -> Vec<(String, u64)> {
        Vec::new()
    }
}
