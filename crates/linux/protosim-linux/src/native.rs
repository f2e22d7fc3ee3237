//! The implementation of [`crate::Host`] on Linux. Its methods are documented there.
//!
//! A host owns what all its machines share: the view of the host's [`files`], the patched [`code`],
//! and the [`memo`] of earlier executions. Each machine gets a [`platform`], which runs each of its
//! processes in a [`stub`].
//!
//! The other modules, by purpose:
//!
//! - Processes: `pool` tracks them, `mailbox` carries requests to them, and `mapping` and
//!   `shared_memory` manage their memory, whose dirty pages `write_tracker` finds.
//! - Execution: `execute` runs a thread, `spin` detects busy waiting, and `arch` knows the CPU.
//! - Code: `elf` and `program` read an executable, `module` patches it, `code_map` records where a
//!   process has mapped it, and `unwind` walks stacks.
//! - Breakpoints: `locations` sets those of faults, `visits` those of coverage, and `survey` those
//!   that find memory which threads share.
//! - Speed: `affinity` pins threads, `counter` and `huge_pages` make switches and starts cheaper,
//!   `key` hashes values for caches, and `tally` counts the work.

mod affinity;
mod arch;
mod code;
mod code_map;
pub(crate) mod counter;
mod elf;
mod execute;
mod files;
mod huge_pages;
mod key;
mod locations;
#[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "its workers do not migrate"))]
#[path = "../stub/mailbox.rs"]
mod mailbox;
mod mapped_file;
mod mapping;
mod memo;
mod module;
mod platform;
mod pool;
mod program;
mod shared_memory;
mod spin;
mod stub;
mod survey;
mod tally;
mod unwind;
mod visits;
mod write_tracker;

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write as _};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use procfs_core::FromRead as _;
use procfs_core::process::Status;
use protosim_kernel::Platform;
use protosim_kernel::platform::MACHINE;
use tracing::debug;
use xxhash_rust::xxh3::xxh3_64;

use self::affinity::Affinity;
pub(crate) use self::arch::migration;
use self::code::Code;
use self::files::HostFiles;
use self::key::Key;
use self::memo::{Archive, Memo, Memoized, Replies};
use self::platform::Processes;
use self::pool::Pool;
use self::shared_memory::SharedMemory;
use self::stub::Stub;
use self::survey::Surveyor;
use self::tally::Tally;
pub(crate) use self::visits::Visits;
use crate::{
    Cancel, DeterminismWarning, Error, HostView, Options, Pattern, SpinLoop, Survey, Usage,
};

/// The executable that `build.rs` has compiled from `stub/`.
const STUB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stub"));

/// The bytes of one generation of the replies of starts. A large Python program needs 3 MB.
const START_REPLIES: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct Host {
    options: Rc<Options>,
    view: Arc<HostView>,
    files: Rc<RefCell<HostFiles>>,
    code: Rc<RefCell<Code>>,
    memo: Rc<RefCell<Memo>>,
    /// What programs have done during their starts.
    start_replies: Rc<RefCell<Replies>>,
    tally: Rc<Tally>,
    /// A memory file with [`STUB`].
    executable: File,
    /// Only machines keep this alive, so the thread is free to move while there are none.
    affinity: RefCell<Weak<Affinity>>,
}

impl Host {
    pub(crate) fn new(view: Arc<HostView>) -> Result<Self, Error> {
        if is_emulated() {
            return Err(Error::Emulated);
        }
        arch::check_host()?;
        if limits_file_size() {
            return Err(Error::Unsuitable(
                "their memory is in sparse files of many terabytes, which need `ulimit -f unlimited`",
            ));
        }

        let mut executable = memory_file("protosim-stub")?;
        executable.write_all(STUB)?;
        let options = view.options().clone();
        let host = Self {
            files: Rc::new(RefCell::new(HostFiles::new(Arc::clone(&view)))),
            code: Rc::new(RefCell::new(Code::new(options.coverage.clone())?)),
            memo: Rc::new(RefCell::new(Memo::new())),
            start_replies: Rc::new(RefCell::new(Replies::new(START_REPLIES))),
            options: Rc::new(options),
            view,
            tally: Rc::default(),
            executable,
            affinity: RefCell::default(),
        };

        // A trial start shows early whether seccomp and executable memory files are allowed.
        host.first_stub(None)?;
        Ok(host)
    }

    /// Starts the empty process from which all processes of a new machine are forked.
    fn first_stub(&self, cancel: Option<Rc<dyn Cancel>>) -> Result<(Stub, SharedMemory), Error> {
        let affinity = self.affinity.borrow().upgrade().unwrap_or_else(|| Rc::new(Affinity::new()));
        self.affinity.replace(Rc::downgrade(&affinity));
        let pool = Pool::new(Rc::clone(&self.options), affinity, Rc::clone(&self.tally), cancel)?;
        let shared = SharedMemory::new()?;
        let stub = Stub::spawn(Rc::new(pool), &shared, &self.code.borrow(), &self.executable)?;
        Ok((stub, shared))
    }

    pub(crate) fn platform(
        &self,
        cancel: Option<Rc<dyn Cancel>>,
    ) -> Result<Box<dyn Platform>, Error> {
        let (stub, shared) = self.first_stub(cancel)?;
        let processes = Processes::new(
            stub,
            shared,
            Rc::clone(&self.files),
            Rc::clone(&self.code),
            Rc::clone(&self.start_replies),
        );
        Ok(Box::new(Memoized::new(&self.memo, processes)))
    }

    pub(crate) fn usage(&self) -> Usage {
        self.tally.usage()
    }

    pub(crate) fn memoize(&self, is_on: bool) {
        self.memo.borrow_mut().switch(is_on);
    }

    pub(crate) fn forget(&self) {
        self.memo.borrow_mut().clear();
    }

    pub(crate) fn cached<T>(&self, name: &str, mut boot: impl FnMut() -> T) -> T {
        let Some(cache) = &self.options.boot_cache else {
            debug!("the boot cache is off for this command");
            return boot();
        };

        if self.options.coverage.is_some() {
            debug!("the boot cache is off: coverage needs the programs to really run");
            return boot();
        }

        // The breakpoints of spin loops change a boot, but the order of their discovery does not.
        let mut spin_loops = self.spin_loops();
        spin_loops.sort();
        let name = Key::of(&(name, &spin_loops));

        if let Some(archive) = Archive::play(cache, name) {
            self.memo.borrow_mut().archive = Some(archive);
            let result = boot();
            let is_stale = self.is_stale();
            self.memo.borrow_mut().archive = None;
            if !is_stale {
                debug!("boot cache hit");
                return result;
            }
        }

        self.memo.borrow_mut().archive = Archive::record(cache, name);
        let result = boot();
        self.finish_recording(spin_loops.len());
        result
    }

    /// Publishes the boot that has just been recorded, if later commands can use it.
    fn finish_recording(&self, earlier_spin_loops: usize) {
        let Some(mut archive) = self.memo.borrow_mut().archive.take() else { return };
        let code = self.code.borrow();
        // Even without processes, a recording saves the search for a spin loop.
        let has_found_spin_loop = code.spin_loops.len() > earlier_spin_loops;
        if let Some(warning) = code.warnings.first() {
            archive.give_up(warning);
        } else if archive.has_images() || has_found_spin_loop {
            archive.publish(&self.view);
        } else {
            archive.give_up(&"the boot has ended without a snapshot");
        }
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.memo.borrow().archive.as_ref().is_some_and(Archive::is_stale)
    }

    pub(crate) fn changed_since_cached(&self) -> Vec<String> {
        let manifest = self.memo.borrow().archive.as_ref().and_then(Archive::manifest);
        self.view.differences(&manifest.unwrap_or_default())
    }

    pub(crate) fn spin_loops(&self) -> Vec<SpinLoop> {
        self.code.borrow().spin_loops.clone()
    }

    pub(crate) fn spin_loop_count(&self) -> usize {
        self.code.borrow().spin_loops.len()
    }

    pub(crate) fn add_spin_loop(&self, known: SpinLoop) {
        self.code.borrow_mut().add_spin_loop(known);
    }

    pub(crate) fn begin_survey(&self, focus: &[Pattern]) {
        self.end_survey();
        self.code.borrow_mut().surveyor = Some(Surveyor::new(focus));
    }

    pub(crate) fn survey_is_interpreted(&self) -> bool {
        let Code { surveyor, modules, .. } = &*self.code.borrow();
        surveyor.as_ref().is_some_and(|surveyor| surveyor.is_interpreted(modules))
    }

    pub(crate) fn end_survey(&self) -> Survey {
        let Code { surveyor, modules, .. } = &mut *self.code.borrow_mut();
        surveyor.take().map(|surveyor| surveyor.finish(modules)).unwrap_or_default()
    }

    pub(crate) fn has_location(&self, name: &str) -> bool {
        let Code { locations, modules, .. } = &mut *self.code.borrow_mut();
        let id = locations.id(name);
        !locations.positions(id, modules).is_empty()
    }

    pub(crate) fn processor(&self) -> Vec<&'static str> {
        arch::features().present
    }

    pub(crate) fn warnings(&self) -> Vec<DeterminismWarning> {
        let mut warnings = self.code.borrow().warnings.clone();
        let missing = arch::features().missing;
        if !missing.is_empty() {
            warnings.insert(0, DeterminismWarning::MissingFeatures(missing));
        }
        warnings
    }

    pub(crate) fn hash(&self, path: &str) -> u64 {
        if let Some((_, hash)) = self.code.borrow().hashes().find(|(name, _)| *name == path) {
            return hash;
        }
        match self.files.borrow().map(path) {
            Ok(bytes) => xxh3_64(bytes.as_ref()),
            Err(error) => {
                debug!(path, %error, "cannot read a program: its hash is 0");
                0
            }
        }
    }

    pub(crate) fn programs(&self) -> Vec<(String, u64)> {
        let code = self.code.borrow();
        // The names of programs on simulated disks are not paths.
        let of_host = code.hashes().filter(|(name, _)| name.starts_with('/'));
        of_host.map(|(path, hash)| (path.to_owned(), hash)).collect()
    }
}

/// Whether the kernel runs on another kind of CPU than this process, or has filters for system
/// calls that this process cannot ask about. Emulators of single programs hide only the obvious
/// signs.
fn is_emulated() -> bool {
    // Older kernels lack this file.
    if let Ok(real_cpu) = std::fs::read_to_string("/proc/sys/kernel/arch")
        && !["", MACHINE].contains(&real_cpu.trim_end())
    {
        return true;
    }

    // SAFETY: the call has no pointers.
    let mode = unsafe { libc::prctl(libc::PR_GET_SECCOMP) };
    let denies_seccomp = nix::Error::result(mode) == Err(nix::Error::EINVAL);
    denies_seccomp
        && Status::from_file("/proc/self/status").is_ok_and(|status| status.seccomp.is_some())
}

/// Linux ends a process whose file exceeds this limit, even if that file is sparse and in memory.
fn limits_file_size() -> bool {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is to a local variable of the right type.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit) };
    result == 0 && limit.rlim_cur < code::SIZE
}

fn memory_file(name: &str) -> io::Result<File> {
    Ok(memfd_create(name, MFdFlags::MFD_CLOEXEC)?.into())
}
