//! The host on Linux on x86-64.

mod affinity;
mod backtrace;
mod breakpoints;
mod cpuid;
mod cpuid_faulting;
mod execute;
mod family;
mod files;
#[expect(dead_code, reason = "some items are for the stub alone")]
#[path = "../stub/mailbox.rs"]
mod mailbox;
mod platform;
mod shared_memory;
mod spin;
mod stub;
mod vdso;

use std::cell::{RefCell, RefMut};
use std::fs::File;
use std::io::{self, Write as _};
use std::rc::{Rc, Weak};

use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use protosim_kernel::Platform;

use self::affinity::Affinity;
use self::family::Family;
use self::files::HostFiles;
use self::platform::Processes;
use self::shared_memory::SharedMemory;
use self::stub::Stub;
use crate::{Options, SpinLoop};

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
    pub(crate) fn new(options: Options) -> Result<Self, String> {
        const HWCAP2_FSGSBASE: u64 = 2;
        // SAFETY: the function only reads the auxiliary vector.
        if unsafe { libc::getauxval(libc::AT_HWCAP2) } & HWCAP2_FSGSBASE == 0 {
            return Err(
                "this kernel or processor lacks FSGSBASE: use Linux 5.9 or later".to_owned()
            );
        }
        let executable = memory_file("protosim-stub")
            .and_then(|mut file| file.write_all(STUB).map(|()| file))
            .map_err(|error| format!("cannot create a file in memory: {error}"))?;
        let files = Rc::new(RefCell::new(HostFiles::new(&options)?));
        let (options, affinity) = (Rc::new(options), RefCell::default());
        let mut host =
            Self { options, files, loops: Rc::default(), executable, affinity, traps_cpuid: false };
        host.traps_cpuid = host.first_stub()?.0.letter().greeting.traps_cpuid == 1;
        Ok(host)
    }

    fn first_stub(&self) -> Result<(Stub, SharedMemory), String> {
        let affinity = self.affinity.borrow().upgrade().unwrap_or_else(|| Rc::new(Affinity::new()));
        self.affinity.replace(Rc::downgrade(&affinity));
        let (family, shared) = Family::new(Rc::clone(&self.options), affinity)
            .and_then(|family| Ok((family, SharedMemory::new()?)))
            .map_err(|error| format!("cannot create shared memory: {error}"))?;
        Ok((Stub::spawn(Rc::new(family), &shared, &self.executable)?, shared))
    }

    pub(crate) fn platform(&self) -> Result<Box<dyn Platform>, String> {
        let (stub, shared) = self.first_stub()?;
        Ok(Box::new(Processes::new(stub, shared, Rc::clone(&self.files), Rc::clone(&self.loops))))
    }

    pub(crate) fn spin_loops(&self) -> RefMut<'_, Vec<SpinLoop>> {
        self.loops.borrow_mut()
    }

    pub(crate) fn processor(&self) -> Vec<String> {
        cpuid::describe(self.traps_cpuid)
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
