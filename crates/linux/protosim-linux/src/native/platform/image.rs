//! Saves the real processes of a machine in the boot cache, and restores them in a later command.
//!
//! This is what CRIU does, but a stub has no state other than its memory and its vector registers.
//! An [`Image`] describes the mappings. The pages that a process has changed are *blobs* in the
//! cache file, the [`Archive`]. Modules are built again from their files.
//!
//! Descriptors, threads and signals belong to the simulated kernel, which rebuilds them by running
//! the boot again.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::rc::Rc;

use nix::libc::{self, PROT_EXEC, PROT_READ, PROT_WRITE};
use procfs_core::FromRead as _;
use procfs_core::process::{MMPermissions, MMapPath, MemoryMap, MemoryMaps, MemoryPageFlags};
use protosim_kernel::Platform as _;
use protosim_kernel::platform::{ADDRESS_END, Failure, Space, VECTOR_AREAS};
use rangemap::RangeSet;
use serde::{Deserialize, Serialize};

use super::Processes;
use crate::native::code_map::CodeMap;
use crate::native::mailbox::{ARENA, CODE_FD, PAGE, SHARED_FD, STUB};
use crate::native::mapping::{self, PRIVATE, SHARED, ZEROS};
use crate::native::memo::{Archive, Blob};
use crate::native::module::STRIDE;
use crate::native::shared_memory::SharedFile;
use crate::native::stub::{Stub, refused};
use crate::native::write_tracker::WriteTracker;

/// Memory is stored in aligned parts of at most this size.
const CHUNK: u64 = 16 * PAGE;

/// Finding the used pages of a larger mapping would take too long.
const MAPPING_MAX: u64 = 64 << 30;

#[derive(Debug, Serialize, Deserialize)]
struct Chunk {
    /// An address, or an offset in the machine's shared memory.
    start: u64,
    contents: Blob,
}

#[derive(Debug, Serialize, Deserialize)]
struct SavedModule {
    name: String,
    /// Only for a program from a simulated disk.
    contents: Option<Blob>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::native) struct Image {
    modules: Vec<SavedModule>,
    shared: Vec<Chunk>,
    /// The parts of the shared memory that the kernel has yet to compare with their files.
    written: RangeSet<u64>,
    /// Each process with the number of its address space.
    spaces: Vec<(u32, Process)>,
    last_space: u32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Process {
    mappings: Vec<Mapping>,
    code_map: CodeMap,
    writes: WriteTracker,
    vectors: Blob,
}

#[derive(Debug, Serialize, Deserialize)]
struct Mapping {
    range: Range<u64>,
    protection: u32,
    is_shared: bool,
    source: Source,
    /// The offset in the file of `source`, in bytes.
    offset: u64,
    /// The pages that the process has changed.
    private: Vec<Chunk>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Source {
    Zeros,
    /// The file that holds all modules, `STRIDE` bytes apart. An offset in it is a *position*.
    Code,
    /// The file that holds the machine's shared memory.
    Shared,
    /// The host's file with this path.
    Host(String),
}

impl Processes {
    /// `files` are the paths that may be mapped. Fails if the host hides anything.
    pub(in crate::native) fn save<'a>(
        &mut self,
        archive: &mut Archive,
        files: impl Iterator<Item = &'a String>,
    ) -> io::Result<Image> {
        self.finish_starts();
        let files: BTreeSet<_> = files.flat_map(fs::canonicalize).collect();
        let mut shared = Vec::new();

        for (&start, bytes) in self.with_shared(SharedFile::snapshot).iter() {
            shared.push(Chunk { start, contents: archive.add_blob(bytes)? });
        }

        let mut spaces = Vec::new();
        for (Space(number), stub) in &self.spaces {
            spaces.push((*number, Process::save(&mut stub.borrow_mut(), archive, &files)?));
        }

        let mut modules = Vec::new();
        for module in &self.code.borrow().modules.all {
            let program = &module.program;
            let is_on_host = program.name.starts_with('/');
            let contents = if is_on_host { None } else { Some(archive.add_blob(program.bytes())?) };
            modules.push(SavedModule { name: program.name.clone(), contents });
        }

        if !self.is_repeatable() {
            return Err(io::Error::other("the machine has failed, or may not be deterministic"));
        }
        Ok(Image {
            modules,
            shared,
            written: self.shared.written.clone(),
            spaces,
            last_space: self.last_space,
        })
    }

    /// Makes the processes and the shared memory of a new machine.
    pub(in crate::native) fn restore(&mut self, image: Image, archive: &Archive) -> io::Result<()> {
        self.last_space = image.last_space;
        self.shared.written = image.written;
        for chunk in image.shared {
            self.write_shared(chunk.start, &archive.blob(chunk.contents)?);
        }

        let code = Rc::clone(&self.code);
        let files = Rc::clone(&self.files);
        for module in &image.modules {
            if let Some(contents) = module.contents {
                code.borrow_mut().copy(&module.name, 0..0, || archive.blob(contents))?;
            }
        }

        // This host may have loaded the modules in another order, which changes their positions.
        let locate = |position: u64, length: u64| {
            let name = &image.modules[(position / STRIDE) as usize].name;
            let offset = position % STRIDE;
            let copy =
                code.borrow_mut().copy(name, offset..offset + length, || files.borrow().map(name));
            copy.map_err(refused("copy the code of a program"))
        };

        for (space, Process { mappings, code_map, writes, vectors }) in image.spaces {
            self.spaces.insert(Space(space), Rc::clone(&self.empty));
            self.modify(Space(space), |stub| {
                for mut mapping in mappings {
                    if mapping.source == Source::Code {
                        mapping.offset = locate(mapping.offset, mapping.length())?;
                    }
                    mapping.restore(stub, archive)?;
                }
                stub.code_map = code_map;
                stub.writes = writes;
                for (address, old) in stub.code_map.copies(&(0..u64::MAX)) {
                    let range = address..address + (old.end - old.start);
                    stub.code_map.add_copy(&range, locate(old.start, 0)?);
                }
                stub.set_vectors(&read(archive, vectors)?)
            });
        }

        self.flush();
        match &self.failure {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok(()),
        }
    }
}

fn read(archive: &Archive, blob: Blob) -> Result<Vec<u8>, Failure> {
    archive.blob(blob).map_err(refused("read a stored boot"))
}

impl Process {
    fn save(stub: &mut Stub, archive: &mut Archive, files: &BTreeSet<PathBuf>) -> io::Result<Self> {
        let vectors = archive.add_blob(&stub.vectors().map_err(io::Error::other)?)?;
        let pagemap = File::open(stub.proc_file("pagemap"))?;
        let memory = File::open(stub.proc_file("mem"))?;

        let mut mappings = Vec::new();
        for map in MemoryMaps::from_file(stub.proc_file("smaps")).map_err(io::Error::other)? {
            if !belongs_to_guest(stub, mapping::addresses(&map).start) {
                continue;
            }
            let mut mapping = Mapping::new(&map, files)?;
            // A private page becomes anonymous at its first write, and may then be swapped out.
            let is_zero = |counter: &str| map.extension.map.get(counter) == Some(&0);
            let is_unchanged = is_zero("Anonymous") && is_zero("Swap");
            if !mapping.is_shared && !is_unchanged {
                mapping.save(&pagemap, &memory, archive)?;
            }
            mappings.push(mapping);
        }
        Ok(Self { mappings, code_map: stub.code_map.clone(), writes: stub.writes.clone(), vectors })
    }
}

/// All other memory belongs to the stub or to the simulator, and a new process has its own.
fn belongs_to_guest(stub: &Stub, address: u64) -> bool {
    if let Some(executable) = &stub.reserved_range
        && (executable.contains(&address) || address >= ARENA)
    {
        return false;
    }
    address < ADDRESS_END && !(STUB..VECTOR_AREAS.start).contains(&address)
}

impl Mapping {
    /// Describes a mapping without its contents. Fails if it could not be mapped again.
    fn new(map: &MemoryMap, files: &BTreeSet<PathBuf>) -> io::Result<Self> {
        let mut protection = 0;
        for (permission, bit) in [
            (MMPermissions::READ, PROT_READ),
            (MMPermissions::WRITE, PROT_WRITE),
            (MMPermissions::EXECUTE, PROT_EXEC),
        ] {
            if map.perms.contains(permission) {
                protection |= bit as u32;
            }
        }

        let source = match &map.pathname {
            MMapPath::Anonymous | MMapPath::Heap => Source::Zeros,
            MMapPath::Path(path) if path == "/memfd:protosim-code (deleted)" => Source::Code,
            MMapPath::Path(path) if path == "/memfd:protosim-shared (deleted)" => Source::Shared,
            MMapPath::Path(path) if files.contains(path) => {
                Source::Host(path.display().to_string())
            }
            other => return Err(io::Error::other(format!("unknown mapping {other:?}"))),
        };

        Ok(Self {
            range: mapping::addresses(map),
            protection,
            is_shared: map.perms.contains(MMPermissions::SHARED),
            source,
            offset: map.offset,
            private: Vec::new(),
        })
    }

    const fn length(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// The addresses of the pages that the process has its own copy of.
    fn private_pages(&self, pagemap: &File) -> io::Result<Vec<u64>> {
        const ENTRY_SIZE: usize = 8;
        if self.length() > MAPPING_MAX {
            return Err(io::Error::other("a mapping is too large to search for changed pages"));
        }

        let mut entries = vec![[0; ENTRY_SIZE]; (self.length() / PAGE) as usize];
        let first_entry = self.range.start / PAGE * ENTRY_SIZE as u64;
        pagemap.read_exact_at(entries.as_flattened_mut(), first_entry)?;

        let mut pages = Vec::new();
        for (address, entry) in self.range.clone().step_by(PAGE as usize).zip(entries) {
            let flags = MemoryPageFlags::from_bits_retain(u64::from_ne_bytes(entry));
            let exists = flags.intersects(MemoryPageFlags::PRESENT.union(MemoryPageFlags::SWAP));
            if exists && !flags.contains(MemoryPageFlags::FILE) {
                pages.push(address);
            }
        }
        Ok(pages)
    }

    fn save(&mut self, pagemap: &File, memory: &File, archive: &mut Archive) -> io::Result<()> {
        let pages = self.private_pages(pagemap)?;
        // Aligned chunks are often equal in a process and its forks, and are then stored once.
        for run in pages.chunk_by(|page, next| page + PAGE == *next && next % CHUNK != 0) {
            let mut bytes = vec![0; run.len() * PAGE as usize];
            memory.read_exact_at(&mut bytes, run[0])?;
            if self.source != Source::Zeros || bytes.iter().any(|byte| *byte != 0) {
                self.private.push(Chunk { start: run[0], contents: archive.add_blob(&bytes)? });
            }
        }
        Ok(())
    }

    fn restore(self, stub: &mut Stub, archive: &Archive) -> Result<(), Failure> {
        crate::native::migration::evict(stub, &self.range)?;
        // The mapping gets its real protection after its pages have been written.
        let writable = (PROT_READ | PROT_WRITE) as u32;
        let protection = if self.private.is_empty() { self.protection } else { writable };
        let start = self.range.start;
        let length = self.length();
        let mut map = |flags, fd| {
            stub.push(
                libc::SYS_mmap as u64,
                [start, length, protection.into(), flags, fd, self.offset],
            )
        };

        match self.source {
            Source::Zeros => map(ZEROS, 0),
            Source::Code => map(PRIVATE, CODE_FD),
            Source::Shared => map(if self.is_shared { SHARED } else { PRIVATE }, SHARED_FD),
            Source::Host(path) => {
                mapping::map_file(stub, &self.range, protection, path, self.offset)
            }
        }?;

        for chunk in self.private {
            stub.write(chunk.start, &read(archive, chunk.contents)?)?;
        }
        mapping::mprotect(stub, &self.range, self.protection)
    }
}
