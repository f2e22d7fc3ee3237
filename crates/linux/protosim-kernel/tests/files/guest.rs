//! A machine with one process, whose calls a test makes one by one.
//!
//! No instruction is executed. A fake `Platform` keeps the process's memory, and answers the
//! kernel's request to run a thread with the test's next system call.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::rc::Rc;

use protosim_kernel::platform::{
    Access, Change, Frame, HostFile, Location, PlaceId, Probe, Registers, Space, Trap, Turn,
};
use protosim_kernel::{Clocks, Command, Config, Event, Job, Machine, Platform};
use syscalls::Errno;
use syscalls::x86_64::Sysno;

pub(crate) const O_RDWR_CREAT: u64 = 0o102;
pub(crate) const O_TRUNC: u64 = 0o1000;
pub(crate) const O_APPEND: u64 = 0o2000;
pub(crate) const O_DIRECT: u64 = linux_raw_sys::general::O_DIRECT as u64;
pub(crate) const O_SYNC: u64 = 0o4_010_000;

pub(crate) const SECOND: u64 = 1_000_000_000;

/// The one segment of the program. Arguments are placed in it.
const SEGMENT: Range<u64> = 0x40_0000..0x50_0000;
const BUFFER: u64 = SEGMENT.start + 0x1_0000;

/// Sparse bytes, by pages.
#[derive(Clone, Debug, Default)]
struct Bytes(BTreeMap<u64, Vec<u8>>);

impl Bytes {
    fn each(&mut self, start: u64, length: usize, mut visit: impl FnMut(Range<usize>, &mut [u8])) {
        let mut done = 0;
        while done < length {
            let address = start + done as u64;
            let page = self.0.entry(address / 4096).or_insert_with(|| vec![0; 4096]);
            let rest = &mut page[(address % 4096) as usize..];
            let count = rest.len().min(length - done);
            visit(done..done + count, &mut rest[..count]);
            done += count;
        }
    }

    fn read(&mut self, start: u64, bytes: &mut [u8]) {
        self.each(start, bytes.len(), |range, part| bytes[range].copy_from_slice(part));
    }

    fn write(&mut self, start: u64, bytes: &[u8]) {
        self.each(start, bytes.len(), |range, part| part.copy_from_slice(&bytes[range]));
    }
}

#[derive(Debug, Default)]
struct State {
    memory: Bytes,
    shared: Bytes,
    /// Where the latest shared mapping begins in `shared`.
    mapped: u64,
    next: Option<(Sysno, [u64; 6])>,
    is_calling: bool,
    result: Option<u64>,
}

/// The call of this CPU. Newer ones have only the forms that take a directory.
#[cfg_attr(target_arch = "x86_64", expect(unused_qualifications, reason = "they differ on ARM64"))]
fn native(call: Sysno, arguments: [u64; 6]) -> (syscalls::Sysno, [u64; 6]) {
    const HERE: u64 = -100_i64 as u64;
    let [first, second, third, ..] = arguments;
    let (name, arguments) = match call.name() {
        name if name.parse::<syscalls::Sysno>().is_ok() => (name.to_owned(), arguments),
        name @ ("rename" | "link") => (format!("{name}at"), [HERE, first, HERE, second, 0, 0]),
        "symlink" => ("symlinkat".to_owned(), [first, HERE, second, 0, 0, 0]),
        "rmdir" => ("unlinkat".to_owned(), [HERE, first, 0x200, 0, 0, 0]),
        name @ ("stat" | "chmod") => (format!("f{name}at"), [HERE, first, second, 0, 0, 0]),
        name => (format!("{name}at"), [HERE, first, second, third, 0, 0]),
    };
    (name.parse().unwrap(), arguments)
}

/// Between the calls of the test, the process waits for a byte on its standard input.
#[derive(Debug)]
struct Puppet(Rc<RefCell<State>>);

impl Platform for Puppet {
    fn run(&mut self, _: Space, registers: &mut Registers, _: &mut Turn) -> Trap {
        use Registers as R;
        let state = &mut *self.0.borrow_mut();
        if state.is_calling {
            state.result = Some(registers.0[R::RESULT]);
        }
        state.is_calling = state.next.is_some();
        let idle = (Sysno::read, [0, SEGMENT.end - 4096, 4096, 0, 0, 0]);
        let (number, arguments) = state.next.take().unwrap_or(idle);
        let (number, arguments) = native(number, arguments);
        registers.0[R::NUMBER] = number.id() as u64;
        for (index, value) in R::ARGUMENTS.iter().zip(arguments) {
            registers.0[*index] = value;
        }
        Trap::Call
    }

    fn change(&mut self, _: Space, _: Range<u64>, change: Change) {
        use protosim_kernel::platform::Backing::Shared;
        if let Change::Map { backing: Shared(offset), is_shared: true, .. } = change {
            self.0.borrow_mut().mapped = offset;
        }
    }

    fn read(&mut self, _: Space, address: u64, bytes: &mut [u8]) {
        self.0.borrow_mut().memory.read(address, bytes);
    }

    fn write(&mut self, _: Space, address: u64, bytes: &[u8]) {
        self.0.borrow_mut().memory.write(address, bytes);
    }

    fn read_shared(&mut self, offset: u64, bytes: &mut [u8]) {
        self.0.borrow_mut().shared.read(offset, bytes);
    }

    fn write_shared(&mut self, offset: u64, bytes: &[u8]) {
        self.0.borrow_mut().shared.write(offset, bytes);
    }

    fn clear_shared(&mut self, range: Range<u64>) {
        self.0.borrow_mut().shared.0.retain(|page, _| !range.contains(&(page * 4096)));
    }

    fn acknowledge_dirty(&mut self, _: Range<u64>) {}

    fn dirty_shared(&mut self, range: Range<u64>) -> Vec<Range<u64>> {
        let state = self.0.borrow();
        let pages = state.shared.0.range(range.start / 4096..range.end / 4096);
        pages.map(|(page, _)| page * 4096..(page + 1) * 4096).collect()
    }

    fn create(&mut self) -> Space {
        Space(0)
    }

    fn fork(&mut self, _: Space) -> Space {
        unreachable!("there is one process")
    }

    fn duplicate(&mut self) -> Box<dyn Platform> {
        let shared = self.0.borrow().shared.clone();
        Box::new(Self(Rc::new(RefCell::new(State { shared, ..State::default() }))))
    }

    fn destroy(&mut self, _: Space) {}

    fn vector_size(&self) -> u64 {
        1024
    }

    fn save_vectors(&mut self, _: Space, _: u64) {}

    fn load_vectors(&mut self, _: Space, _: Option<u64>) {}

    fn probe(
        &mut self,
        space: Space,
        registers: &mut Registers,
        turn: &mut Turn,
        _: &mut Probe<'_>,
    ) -> Option<Trap> {
        Some(self.run(space, registers, turn))
    }

    fn accesses(&mut self, _: Space, _: &Registers) -> Vec<Access> {
        Vec::new()
    }

    fn stack(&mut self, _: Space, _: &Registers) -> Vec<Location> {
        Vec::new()
    }

    fn runtime(&mut self, _: Space) -> Option<protosim_kernel::platform::Runtime> {
        None
    }

    fn export(&mut self, _: Space, _: &str) -> Option<u64> {
        None
    }

    fn place(&mut self, _: &str) -> PlaceId {
        PlaceId(0)
    }

    fn variable(&mut self, _: Space, _: u64) -> Option<String> {
        None
    }

    fn describe(&self, _: &[Location]) -> Vec<Frame> {
        Vec::new()
    }

    fn host_file(&mut self, _: &str) -> Option<HostFile> {
        None
    }

    fn host_permissions(&mut self, _: &str) -> Option<protosim_kernel::Permissions> {
        None
    }

    fn host_directory(&mut self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn read_host(&mut self, _: &str, _: u64, _: &mut [u8]) -> Option<usize> {
        None
    }
}

/// A static ELF executable that consists of its headers.
fn program() -> Vec<u8> {
    let (start, size) = (SEGMENT.start, SEGMENT.end - SEGMENT.start);
    let kind = 1 << 32 | u64::from(protosim_kernel::platform::ELF_MACHINE) << 16 | 2;
    let header = [0x01_0102_464c_457f, 0, kind, start, 64, 0, 56 << 48 | 64 << 32, 1];
    let segment = [7 << 32 | 1, 0, start, start, 120, size, 4096];
    header.into_iter().chain(segment).flat_map(u64::to_le_bytes).collect()
}

/// Relative paths start at `/data`.
#[derive(Debug)]
pub(crate) struct Guest {
    pub(crate) machine: Machine,
    state: Rc<RefCell<State>>,
    job: Job,
    /// The words of all crash points so far.
    pub(crate) crash_points: Vec<String>,
    /// Calls make no progress once there are this many.
    pub(crate) stops_at: usize,
}

impl Guest {
    pub(crate) fn new(seed: u64) -> Self {
        let (state, config) = (Rc::default(), Config::new("host", Ipv4Addr::new(10, 0, 0, 1)));
        let mut machine = Machine::new(config, seed, Box::new(Puppet(Rc::clone(&state))));
        machine.install("/bin/puppet", Some(&program()), 0o755).unwrap();
        let mut guest =
            Self { machine, state, job: Job(0), crash_points: Vec::new(), stops_at: usize::MAX };
        guest.start();
        guest
    }

    fn start(&mut self) {
        self.state.borrow_mut().is_calling = false;
        let (arguments, directory) = (vec!["/bin/puppet".into()], "/data".into());
        self.job =
            self.machine.start(&Command { arguments, directory, ..Command::default() }).unwrap();
    }

    pub(crate) fn kill(&mut self) {
        self.machine.kill(self.job);
        self.machine.run();
        self.start();
    }

    pub(crate) fn lose_power(&mut self, seed: u64) -> Vec<String> {
        let losses = self.machine.lose_power(seed);
        self.start();
        losses.into_iter().map(|loss| loss.phrase).collect()
    }

    /// Runs until the current call returns, or for `span` nanoseconds.
    pub(crate) fn wait(&mut self, span: u64) -> Option<Result<u64, Errno>> {
        let end = self.machine.clocks().monotonic + span;
        loop {
            for event in self.machine.run() {
                if let Event::CrashPoint(point) = event {
                    self.crash_points.push(point.to_string());
                }
            }
            if let Some(result) = self.state.borrow_mut().result.take() {
                let error = i32::try_from(result.wrapping_neg()).ok().filter(|code| *code > 0);
                return Some(error.map_or(Ok(result), |code| Err(Errno::new(code))));
            }
            let Clocks { monotonic: now, realtime } = self.machine.clocks();
            if now >= end || self.crash_points.len() == self.stops_at {
                return None;
            }
            let monotonic = self.machine.deadline().unwrap_or(end).clamp(now, end);
            self.machine.set_clocks(Clocks { monotonic, realtime: realtime + monotonic - now });
        }
    }

    pub(crate) fn begin(&mut self, number: Sysno, arguments: &[u64]) {
        let arguments = std::array::from_fn(|index| *arguments.get(index).unwrap_or(&0));
        self.state.borrow_mut().next = Some((number, arguments));
        self.machine.write_input(self.job, b"!");
    }

    pub(crate) fn try_call(&mut self, number: Sysno, arguments: &[u64]) -> Result<u64, Errno> {
        self.begin(number, arguments);
        self.wait(10 * SECOND).expect("the call returns")
    }

    pub(crate) fn call(&mut self, number: Sysno, arguments: &[u64]) -> u64 {
        self.try_call(number, arguments).unwrap_or_else(|error| panic!("{number:?}: {error}"))
    }

    /// Puts bytes into one of several slots of the memory, and returns their address.
    pub(crate) fn place(&self, slot: u64, bytes: &[u8]) -> u64 {
        let address = SEGMENT.start + 4096 * (slot + 1);
        self.state.borrow_mut().memory.write(address, &[bytes, b"\0"].concat());
        address
    }

    pub(crate) fn word_at(&self, address: u64) -> u64 {
        let mut bytes = [0; 8];
        self.state.borrow_mut().memory.read(address, &mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// Makes a call whose first arguments are paths.
    pub(crate) fn name(&mut self, number: Sysno, paths: &[&str], rest: &[u64]) -> u64 {
        let paths = (0..).zip(paths).map(|(slot, path)| self.place(slot, path.as_bytes()));
        let arguments: Vec<_> = paths.chain(rest.iter().copied()).collect();
        self.call(number, &arguments)
    }

    pub(crate) fn open(&mut self, path: &str, flags: u64) -> u64 {
        self.name(Sysno::open, &[path], &[O_RDWR_CREAT | flags, 0o644])
    }

    /// Writes `count` times one byte.
    pub(crate) fn write(
        &mut self,
        file: u64,
        offset: u64,
        count: u64,
        byte: u8,
    ) -> Result<u64, Errno> {
        self.state.borrow_mut().memory.write(BUFFER, &vec![byte; count as usize]);
        self.try_call(Sysno::pwrite64, &[file, BUFFER, count, offset])
    }

    /// Writes through the latest shared mapping.
    pub(crate) fn store(&self, offset: u64, count: usize, byte: u8) {
        let state = &mut *self.state.borrow_mut();
        state.shared.write(state.mapped + offset, &vec![byte; count]);
    }

    /// The runs of equal bytes in an open file, such as `[100o 20z]`. A `z` is a zero.
    pub(crate) fn read(&mut self, file: u64) -> Result<String, Errno> {
        let mut bytes =
            vec![0; self.try_call(Sysno::pread64, &[file, BUFFER, 1 << 16, 0])? as usize];
        self.state.borrow_mut().memory.read(BUFFER, &mut bytes);
        Ok(runs(&bytes))
    }
}

/// The paths and the bytes of all regular files.
pub(crate) fn files(machine: &mut Machine) -> Vec<(String, Vec<u8>)> {
    let dense = machine.files().into_iter().map(|(path, image)| {
        let mut bytes = vec![0; image.size() as usize];
        for (offset, part) in image.parts() {
            bytes[offset as usize..][..part.len()].copy_from_slice(part);
        }
        (path, bytes)
    });
    dense.collect()
}

/// All regular files below `/data`, such as `a[100o] d/b[]`.
pub(crate) fn describe(files: &[(String, Vec<u8>)]) -> String {
    let texts = files.iter().filter_map(|(path, bytes)| {
        Some(format!("{}{}", path.strip_prefix("/data/")?, runs(bytes)))
    });
    let text = texts.collect::<Vec<_>>().join(" ");
    if text.is_empty() { "nothing".into() } else { text }
}

fn runs(bytes: &[u8]) -> String {
    let letter = |byte: u8| if byte == 0 { 'z' } else { char::from(byte) };
    let runs = bytes.chunk_by(u8::eq).map(|run| format!("{}{}", run.len(), letter(run[0])));
    format!("[{}]", runs.collect::<Vec<_>>().join(" "))
}
