//! The host on Linux.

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
mod unwind;
mod visits;

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write as _};
use std::rc::{Rc, Weak};

use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use protosim_kernel::Platform;
use protosim_kernel::platform::MACHINE;
use xxhash_rust::xxh3::xxh3_64;

use self::affinity::Affinity;
pub(crate) use self::arch::migration;
use self::code::Code;
use self::files::HostFiles;
use self::key::Key;
use self::memo::{Archive, Memo, Memoized};
use self::platform::Processes;
use self::pool::Pool;
use self::shared_memory::SharedMemory;
use self::stub::Stub;
use self::survey::Surveyor;
pub(crate) use self::visits::Visits;
use crate::{DeterminismWarning, Error, Options, Pattern, SpinLoop, Survey};

const STUB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stub"));

#[derive(Debug)]
pub(crate) struct Host {
    options: Rc<Options>,
    files: Rc<RefCell<HostFiles>>,
    code: Rc<RefCell<Code>>,
    memo: Rc<RefCell<Memo>>,
    executable: File,
    affinity: RefCell<Weak<Affinity>>,
}

impl Host {
    pub(crate) fn new(options: Options) -> Result<Self, Error> {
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
        let files = Rc::new(RefCell::new(HostFiles::new(&options)));
        let (options, affinity) = (Rc::new(options), RefCell::default());
        let code = Rc::new(RefCell::new(Code::new(options.coverage.clone())?));
        let memo = Rc::new(RefCell::new(Memo::new()));
        let host = Self { options, files, code, memo, executable, affinity };
        host.first_stub()?;
        Ok(host)
    }

    fn first_stub(&self) -> Result<(Stub, SharedMemory), Error> {
        let affinity = self.affinity.borrow().upgrade().unwrap_or_else(|| Rc::new(Affinity::new()));
        self.affinity.replace(Rc::downgrade(&affinity));
        let pool = Pool::new(Rc::clone(&self.options), affinity)?;
        let shared = SharedMemory::new()?;
        let stub = Stub::spawn(Rc::new(pool), &shared, &self.code.borrow(), &self.executable)?;
        Ok((stub, shared))
    }

    pub(crate) fn platform(&self) -> Result<Box<dyn Platform>, Error> {
        let (stub, shared) = self.first_stub()?;
        let processes = Processes::new(stub, shared, Rc::clone(&self.files), Rc::clone(&self.code));
        Ok(Box::new(Memoized::new(&self.memo, processes)))
    }

    pub(crate) fn memoize(&self, is_on: bool) {
        self.memo.borrow_mut().switch(is_on);
    }

    pub(crate) fn forget(&self) {
        self.memo.borrow_mut().clear();
    }

    pub(crate) fn cached<T>(&self, name: &str, mut boot: impl FnMut() -> T) -> T {
        // Code that does not really run would be missing from the coverage.
        let (Some(cache), None) = (&self.options.boot_cache, &self.options.coverage) else {
            return boot();
        };
        let mut spin_loops = self.spin_loops();
        spin_loops.sort();
        let name = Key::of(&(name, &spin_loops));
        let mut with = |archive| {
            self.memo.borrow_mut().archive = archive;
            (boot(), self.memo.borrow_mut().archive.take())
        };
        if let archive @ Some(_) = Archive::play(cache, name)
            && let (result, Some(archive)) = with(archive)
            && !archive.is_stale()
        {
            return result;
        }
        let (result, archive) = with(Archive::record(cache, name));
        let code = self.code.borrow();
        let is_useful = |it: &Archive| it.has_images() || code.spin_loops.len() > spin_loops.len();
        archive
            .into_iter()
            .filter(|it| code.warnings.is_empty() && is_useful(it))
            .for_each(Archive::publish);
        result
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.memo.borrow().archive.as_ref().is_some_and(Archive::is_stale)
    }

    pub(crate) fn spin_loops(&self) -> Vec<SpinLoop> {
        self.code.borrow().spin_loops.clone()
    }

    pub(crate) fn add_spin_loop(&self, known: SpinLoop) {
        self.code.borrow_mut().add_spin_loop(known);
    }

    pub(crate) fn begin_survey(&self, focus: &[Pattern]) {
        self.end_survey();
        self.code.borrow_mut().surveyor = Some(Surveyor::new(focus));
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
        arch::features().0
    }

    pub(crate) fn warnings(&self) -> Vec<DeterminismWarning> {
        let missing = Some(arch::features().1).filter(|missing| !missing.is_empty());
        let warnings = self.code.borrow().warnings.clone();
        missing.map(DeterminismWarning::MissingFeatures).into_iter().chain(warnings).collect()
    }

    pub(crate) fn hash(&self, path: &str) -> u64 {
        let known = self.code.borrow().hashes().find(|(name, _)| *name == path).map(|it| it.1);
        known.unwrap_or_else(|| self.files.borrow().map(path).map_or(0, |bytes| xxh3_64(&bytes)))
    }

    pub(crate) fn programs(&self) -> Vec<(String, u64)> {
        let code = self.code.borrow();
        let of_host = code.hashes().filter(|(name, _)| name.starts_with('/'));
        of_host.map(|(path, hash)| (path.to_owned(), hash)).collect()
    }
}

/// Whether the kernel runs on another kind of CPU than this process, or has filters for system calls
/// that this process cannot ask about. Emulators of single programs hide only the obvious signs.
fn is_emulated() -> bool {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    // SAFETY: the call has no pointers.
    let mode = unsafe { libc::prctl(libc::PR_GET_SECCOMP) };
    let is_hidden = nix::Error::result(mode) == Err(nix::Error::EINVAL);
    !["", MACHINE].contains(&read("/proc/sys/kernel/arch").trim_end())
        || is_hidden && read("/proc/self/status").contains("Seccomp:")
}

/// Linux ends a process whose file exceeds this limit, even if that file is sparse and in memory.
fn limits_file_size() -> bool {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit) };
    result == 0 && limit.rlim_cur < code::SIZE
}

fn memory_file(name: &str) -> io::Result<File> {
    Ok(memfd_create(name, MFdFlags::MFD_CLOEXEC)?.into())
}
