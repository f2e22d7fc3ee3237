//! The host on Linux on x86-64.

mod affinity;
mod arch;
mod breakpoints;
mod execute;
mod files;
#[expect(dead_code, reason = "some items are for the stub alone")]
#[path = "../stub/mailbox.rs"]
mod mailbox;
mod platform;
mod pool;
mod shared_memory;
mod spin;
mod stub;

use std::cell::{RefCell, RefMut};
use std::fs::File;
use std::io::{self, Write as _};
use std::rc::{Rc, Weak};

use nix::sys::memfd::{MFdFlags, memfd_create};
use protosim_kernel::Platform;

use self::affinity::Affinity;
use self::files::HostFiles;
use self::platform::Processes;
use self::pool::Pool;
use self::shared_memory::SharedMemory;
use self::stub::Stub;
use crate::{Error, Options, SpinLoop};

const STUB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stub"));

#[derive(Debug)]
pub(crate) struct Host {
    options: Rc<Options>,
    files: Rc<RefCell<HostFiles>>,
    loops: Rc<RefCell<Vec<SpinLoop>>>,
    executable: File,
    affinity: RefCell<Weak<Affinity>>,
    traps_cpuid: bool,
}

impl Host {
    pub(crate) fn new(options: Options) -> Result<Self, Error> {
        if !arch::is_supported() {
            return Err(Error::NoFsGsBase);
        }
        let mut executable = memory_file("protosim-stub")?;
        executable.write_all(STUB)?;
        let files = Rc::new(RefCell::new(HostFiles::new(&options)?));
        let (options, affinity) = (Rc::new(options), RefCell::default());
        let mut host =
            Self { options, files, loops: Rc::default(), executable, affinity, traps_cpuid: false };
        host.traps_cpuid = host.first_stub()?.0.mailbox().traps_cpuid.get() == 1;
        Ok(host)
    }

    fn first_stub(&self) -> Result<(Stub, SharedMemory), Error> {
        let affinity = self.affinity.borrow().upgrade().unwrap_or_else(|| Rc::new(Affinity::new()));
        self.affinity.replace(Rc::downgrade(&affinity));
        let pool = Pool::new(Rc::clone(&self.options), affinity)?;
        let shared = SharedMemory::new()?;
        Ok((Stub::spawn(Rc::new(pool), &shared, &self.executable)?, shared))
    }

    pub(crate) fn platform(&self) -> Result<Box<dyn Platform>, Error> {
        let (stub, shared) = self.first_stub()?;
        Ok(Box::new(Processes::new(stub, shared, Rc::clone(&self.files), Rc::clone(&self.loops))))
    }

    pub(crate) fn spin_loops(&self) -> RefMut<'_, Vec<SpinLoop>> {
        self.loops.borrow_mut()
    }

    pub(crate) fn processor(&self) -> Vec<String> {
        arch::cpuid::describe(self.traps_cpuid)
    }

    pub(crate) fn hash(&self, path: &str) -> u64 {
        self.files.borrow().hash(path)
    }

    pub(crate) fn programs(&self) -> Vec<(String, u64)> {
        self.files.borrow_mut().programs()
    }
}

fn memory_file(name: &str) -> io::Result<File> {
    Ok(memfd_create(name, MFdFlags::MFD_CLOEXEC)?.into())
}
