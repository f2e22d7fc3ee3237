//! Core files, as `core(5)` and `elf(5)` describe them.
//!
//! The kernel keeps a copy of each process that crashes, and the simulator can save it for gdb. The
//! file has an ELF header, the program headers, notes with the registers, and then the memory.

use std::cell::RefCell;
use std::io::{self, Seek, SeekFrom, Write};
use std::rc::Rc;

use super::Signal;
use super::address_space::Area;
use super::tracee::Tracee;
use crate::abi::*;
use crate::platform::{Backing, VDSO};

const ET_CORE: u16 = 4;
const PT_NOTE: u32 = 4;
const NT_PRSTATUS: u32 = 1;
const NT_PRFPREG: u32 = 2;
const NT_PRPSINFO: u32 = 3;
const NT_AUXV: u32 = 6;
const NT_FILE: u32 = 0x4649_4c45;

/// Larger mappings are left out. They are mostly reserved address space, and take too long to read.
const AREA_MAX: u64 = 4 << 30;
/// The bytes of memory that are read and written at a time.
const CHUNK: usize = 1 << 16;

layout! {
    PrStatus {
        info: [u32; 3], signal: u32, masks: [u64; 2], tid: u32, relatives: [u32; 3],
        times: [u64; 8], registers: UserRegisters, has_vectors: u64
    }
    PrPsInfo {
        state: [u64; 2], owners: [u32; 2], pid: u32, relatives: [u32; 3], name: [u8; 16],
        command: [u8; 80]
    }
}

/// A process at the moment of its crash.
#[derive(Clone, Debug)]
pub struct Core {
    pub(super) signal: Signal,
    /// A stopped copy of the process, which belongs to no machine.
    pub(super) tracee: Rc<RefCell<Tracee>>,
}

impl Core {
    /// Writes a sparse core file. As on Linux, it leaves out code and shared mappings of files.
    ///
    /// # Errors
    ///
    /// Returns any I/O error from `file`.
    pub fn write(&self, mut file: impl Write + Seek) -> io::Result<()> {
        let tracee = &mut *self.tracee.borrow_mut();
        let notes = notes(tracee, self.signal);
        let vdso = Area::anonymous(VDSO..VDSO + PAGE, PROT_READ);
        let areas = tracee.memory.areas().chain([&vdso]).filter(|area| is_dumped(area));

        // The number of program headers has 16 bits. The notes take one, and 0xffff is reserved.
        let areas: Vec<_> = areas.take(usize::from(u16::MAX) - 2).collect();

        let offset = (ElfHeader::SIZE + (areas.len() + 1) * ElfSegment::SIZE) as u64;
        let file_size = notes.len() as u64;
        let mut segments =
            vec![ElfSegment { kind: PT_NOTE, offset, file_size, ..ElfSegment::ZERO }];
        let mut end = (offset + file_size).next_multiple_of(PAGE);
        for area in areas {
            let size = area.range.end - area.range.start;
            let flags = if area.protection & PROT_WRITE == 0 { PF_R } else { PF_R | PF_W };
            segments.push(ElfSegment {
                kind: PT_LOAD,
                flags,
                offset: end,
                address: area.range.start,
                physical: 0,
                file_size: size,
                memory_size: size,
                align: PAGE,
            });
            end += size;
        }

        let mut start = ElfHeader::new(ET_CORE, segments.len() as u16).to_bytes();
        for segment in &segments {
            segment.encode(&mut start);
        }

        file.write_all(&[start, notes].concat())?;
        // Chunks of zeros are skipped, and become holes in the file.
        let mut chunk = vec![0; CHUNK];
        let zeros = vec![0; CHUNK];
        for segment in &segments[1..] {
            for done in (0..segment.file_size).step_by(CHUNK) {
                let length = tracee.read(segment.address + done, &mut chunk);
                if chunk[..length] != zeros[..length] {
                    file.seek(SeekFrom::Start(segment.offset + done))?;
                    file.write_all(&chunk[..length])?;
                }
            }
        }
        Ok(())
    }
}

const fn is_dumped(area: &Area) -> bool {
    let is_code = matches!(area.backing, Backing::Host(..)) && area.protection & PROT_EXEC != 0;
    let is_in_file = is_code || area.is_shared && area.file.is_some();
    area.protection & PROT_READ != 0 && !is_in_file && area.range.end - area.range.start <= AREA_MAX
}

/// The start of a string, with its terminator.
fn truncated<const N: usize>(text: &str) -> [u8; N] {
    let length = text.len().min(N - 1);
    let mut bytes = [0; N];
    bytes[..length].copy_from_slice(&text.as_bytes()[..length]);
    bytes
}

/// The contents of the `PT_NOTE` segment, which describes the threads and the mapped files.
fn notes(tracee: &mut Tracee, signal: Signal) -> Vec<u8> {
    let mut all = Vec::new();
    let mut add = |kind: u32, contents: &[u8]| {
        [c"CORE".count_bytes() as u32 + 1, contents.len() as u32, kind].encode(&mut all);
        truncated::<8>("CORE").encode(&mut all);
        all.extend(contents);
        all.resize(all.len().next_multiple_of(u32::SIZE), 0);
    };

    // Debuggers take the first thread for the one that has crashed.
    let mut tids: Vec<_> = tracee.threads.keys().copied().collect();
    tids.sort_by_key(|tid| *tid != tracee.tid);
    for tid in tids {
        let signal = signal.number();
        let registers = tracee.threads[&tid].registers.for_ptrace();
        let status = PrStatus { signal, tid, registers, has_vectors: 1, ..PrStatus::ZERO };
        add(NT_PRSTATUS, &status.to_bytes());
        if let Some(vectors) = tracee.vectors(tid) {
            add(NT_PRFPREG, &vectors);
        }
    }

    let name = truncated(tracee.program.rsplit('/').next().unwrap_or_default());
    let pid = tracee.pid;
    let command = truncated(&tracee.program);
    add(NT_PRPSINFO, &PrPsInfo { pid, name, command, ..PrPsInfo::ZERO }.to_bytes());
    add(NT_AUXV, &tracee.auxiliary);

    // The debugger reads the code, which is not dumped, from these files.
    let mut count = 0;
    let mut ranges = Vec::new();
    let mut paths = Vec::new();
    for area in tracee.memory.areas() {
        if let Backing::Host(path, offset) = &area.backing {
            count += 1;
            [area.range.start, area.range.end, offset / PAGE].encode(&mut ranges);
            paths.extend(path.bytes().chain([0]));
        }
    }
    add(NT_FILE, &[[count, PAGE].to_bytes(), ranges, paths].concat());
    all
}
