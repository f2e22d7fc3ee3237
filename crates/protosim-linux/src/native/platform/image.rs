//! Saves the real processes of a machine, and makes them again in another simulator.
//!
//! This is what CRIU does, but a stub has no state other than its memory and its vector registers.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::libc::{self, PROT_EXEC, PROT_READ, PROT_WRITE};
use protosim_kernel::Platform as _;
use protosim_kernel::platform::{Failure, SHARED_SIZE, Space, VECTOR_AREAS};
use serde::{Deserialize, Serialize};

use super::Processes;
use crate::native::code_map::CodeMap;
use crate::native::mailbox::{CODE_FD, PAGE, SHARED_FD, STUB};
use crate::native::mapping::{self, PRIVATE, SHARED, ZEROS};
use crate::native::memo::{Archive, Blob};
use crate::native::module::STRIDE;
use crate::native::stub::{Stub, refused};

/// Memory is stored in aligned parts of at most this size.
const CHUNK: u64 = 16 * PAGE;

/// Finding the used pages of a larger mapping would take too long.
const MAPPING_MAX: u64 = 64 << 30;

/// Addresses or offsets, each with its bytes.
type Chunks = Vec<(u64, Blob)>;

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::native) struct Image {
    /// The name of each module, and its contents if it is from a simulated disk.
    modules: Vec<(String, Option<Blob>)>,
    shared: Chunks,
    spaces: Vec<(u32, Process)>,
    last_space: u32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Process {
    mappings: Vec<Mapping>,
    code_map: CodeMap,
    vectors: Blob,
}

#[derive(Debug, Serialize, Deserialize)]
struct Mapping {
    range: Range<u64>,
    protection: u32,
    is_shared: bool,
    source: Source,
    offset: u64,
    /// The pages that the process has changed.
    private: Chunks,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Source {
    Zeros,
    Code,
    Shared,
    Host(String),
}

impl Processes {
    /// `files` are the paths that may be mapped. `None` if the host hides anything.
    pub(in crate::native) fn save<'a>(
        &mut self,
        archive: &mut Archive,
        files: impl Iterator<Item = &'a String>,
    ) -> Option<Image> {
        let files: BTreeSet<_> = files.flat_map(fs::canonicalize).collect();
        let mut shared = Chunks::new();
        for part in self.used_shared(0..SHARED_SIZE) {
            for start in part.clone().step_by(CHUNK as usize) {
                let mut bytes = vec![0; CHUNK.min(part.end - start) as usize];
                self.read_shared(start, &mut bytes);
                shared.push((start, archive.add_blob(&bytes)?));
            }
        }
        let spaces = self.spaces.iter().map(|(space, stub)| {
            Some((space.0, Process::save(&mut stub.borrow_mut(), archive, &files)?))
        });
        let (spaces, code) = (spaces.collect::<Option<_>>()?, self.code.borrow());
        let modules = code.modules.0.iter().map(|module| &module.program).map(|it| {
            let bytes =
                if it.name.starts_with('/') { None } else { Some(archive.add_blob(it.bytes())?) };
            Some((it.name.clone(), bytes))
        });
        let image = Image {
            modules: modules.collect::<Option<_>>()?,
            shared,
            spaces,
            last_space: self.last_space,
        };
        self.is_repeatable().then_some(image)
    }

    /// Makes the processes and the shared memory of a new machine.
    pub(in crate::native) fn restore(&mut self, image: Image, archive: &Archive) -> Option<()> {
        self.last_space = image.last_space;
        for (offset, blob) in image.shared {
            self.write_shared(offset, &archive.blob(blob)?);
        }
        let (code, files) = (Rc::clone(&self.code), Rc::clone(&self.files));
        for (name, blob) in image.modules.iter().filter_map(|(name, blob)| Some((name, (*blob)?))) {
            let bytes = archive.blob(blob)?;
            code.borrow_mut().copy(name, 0..0, || Ok(bytes)).ok()?;
        }
        // Modules have other positions here.
        let locate = |position: u64, length: u64| {
            let (name, offset) =
                (&image.modules[(position / STRIDE) as usize].0, position % STRIDE);
            let copy =
                code.borrow_mut().copy(name, offset..offset + length, || files.borrow().map(name));
            copy.map_err(refused("copy the code of a program"))
        };
        for (space, Process { mappings, code_map, vectors }) in image.spaces {
            self.spaces.insert(Space(space), Rc::clone(&self.empty));
            self.modify(Space(space), |stub| {
                for mut mapping in mappings {
                    if mapping.source == Source::Code {
                        mapping.offset = locate(mapping.offset, mapping.length())?;
                    }
                    mapping.restore(stub, archive)?;
                }
                stub.code_map = code_map;
                for (address, old) in stub.code_map.copies(&(0..u64::MAX)) {
                    let range = address..address + (old.end - old.start);
                    stub.code_map.add_copy(&range, locate(old.start, 0)?);
                }
                stub.set_vectors(&read(archive, vectors)?)
            });
        }
        self.flush();
        (!self.has_failed()).then_some(())
    }
}

fn read(archive: &Archive, blob: Blob) -> Result<Vec<u8>, Failure> {
    archive.blob(blob).ok_or(Failure::Refused { action: "read a stored boot", errno: libc::EIO })
}

impl Process {
    fn save(stub: &mut Stub, archive: &mut Archive, files: &BTreeSet<PathBuf>) -> Option<Self> {
        let vectors = archive.add_blob(&stub.vectors().ok()?)?;
        let [pages, memory] = ["pagemap", "mem"].map(|name| File::open(stub.proc_file(name)));
        let (pages, memory) = (pages.ok()?, memory.ok()?);
        let text = fs::read_to_string(stub.proc_file("smaps")).ok()?;
        let (lines, mut mappings) = (Vec::from_iter(text.lines()), Vec::new());
        for lines in lines.chunk_by(|_, next| next.starts_with(char::is_uppercase)) {
            let (range, rest) = lines[0].split_once(' ')?;
            let (start, end) = range.split_once('-')?;
            let range = hex(start)?..hex(end)?;
            let is_lent =
                stub.reserved_range.as_ref().is_some_and(|lent| lent.contains(&range.start));
            if range.start < STUB && !is_lent || VECTOR_AREAS.contains(&range.start) {
                let mut mapping = Mapping::parse(range, rest, files)?;
                let lacks =
                    |name| lines.iter().any(|it| it.starts_with(name) && it.ends_with(" 0 kB"));
                if !(mapping.is_shared || lacks("Anonymous:") && lacks("Swap:")) {
                    mapping.save(&pages, &memory, archive)?;
                }
                mappings.push(mapping);
            }
        }
        Some(Self { mappings, code_map: stub.code_map.clone(), vectors })
    }
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

impl Mapping {
    /// Takes the rest of a line of `/proc/PID/maps`.
    fn parse(range: Range<u64>, text: &str, files: &BTreeSet<PathBuf>) -> Option<Self> {
        let [mode, offset, _, _, path] = Vec::from_iter(text.splitn(5, ' '))[..] else {
            return None;
        };
        let bits = [('r', PROT_READ), ('w', PROT_WRITE), ('x', PROT_EXEC)].into_iter();
        let protection =
            bits.filter(|(letter, _)| mode.contains(*letter)).map(|it| it.1 as u32).sum();
        let source = match path.trim_start() {
            "" | "[heap]" => Source::Zeros,
            "/memfd:protosim-code (deleted)" => Source::Code,
            "/memfd:protosim-shared (deleted)" => Source::Shared,
            path if files.contains(Path::new(path)) => Source::Host(path.to_owned()),
            _ => return None,
        };
        let (is_shared, offset) = (mode.ends_with('s'), hex(offset)?);
        Some(Self { range, protection, is_shared, source, offset, private: Chunks::new() })
    }

    const fn length(&self) -> u64 {
        self.range.end - self.range.start
    }

    fn save(&mut self, pages: &File, memory: &File, archive: &mut Archive) -> Option<()> {
        const PRESENT_OR_SWAPPED: u64 = 3 << 62;
        const OF_FILE: u64 = 1 << 61;
        let length = Some(self.length()).filter(|length| *length <= MAPPING_MAX)?;
        let mut entries = vec![[0; 8]; (length / PAGE) as usize];
        pages.read_exact_at(entries.as_flattened_mut(), self.range.start / PAGE * 8).ok()?;
        let all = self
            .range
            .clone()
            .step_by(PAGE as usize)
            .zip(entries.into_iter().map(u64::from_ne_bytes));
        let private = all.filter(|(_, bits)| bits & PRESENT_OR_SWAPPED != 0 && bits & OF_FILE == 0);
        let private: Vec<u64> = private.map(|(address, _)| address).collect();
        for run in private.chunk_by(|one, next| one + PAGE == *next && next % CHUNK != 0) {
            let mut bytes = vec![0; run.len() * PAGE as usize];
            memory.read_exact_at(&mut bytes, run[0]).ok()?;
            if self.source != Source::Zeros || bytes.iter().any(|byte| *byte != 0) {
                self.private.push((run[0], archive.add_blob(&bytes)?));
            }
        }
        Some(())
    }

    fn restore(self, stub: &mut Stub, archive: &Archive) -> Result<(), Failure> {
        crate::native::migration::evict(stub, &self.range)?;
        let writable = (PROT_READ | PROT_WRITE) as u32;
        let protection = if self.private.is_empty() { self.protection } else { writable };
        let (start, length) = (self.range.start, self.length());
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
        for (address, blob) in self.private {
            stub.write(address, &read(archive, blob)?)?;
        }
        mapping::mprotect(stub, &self.range, self.protection)
    }
}
