//! The real processes of one machine. They implement [`Platform`], through which the simulated
//! kernel runs threads and accesses their memory.
//!
//! Each address space, or *space*, lives in a [`Stub`]. Changes are queued until a reply is needed,
//! so most methods cannot fail. The first failure is kept instead, and ends the next turn of a
//! thread.
//!
//! The submodule `image` saves all processes in the boot cache, and restores them. `starts` skips
//! the start of a program that has started in the same way before, with a process from `saved`.

mod image;
mod saved;
mod starts;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::rc::Rc;

use nix::libc;
use protosim_kernel::Platform;
use protosim_kernel::platform::{
    self, Access, Argument, Backing, Change, Failure, Frame, HostFile, Location, PlaceId, Probe,
    Registers, Space, Trap, Turn, VDSO, VECTOR_AREAS,
};
use tracing::debug;

use self::starts::Starts;
use super::arch;
use super::code::Code;
use super::execute::{self, Thread};
use super::files::HostFiles;
use super::key::Key;
use super::mailbox::{
    CLOCK_GETTIME, GETTIMEOFDAY, PREFETCH_TABLE, PrefetchTable, TIME_OR_SIGRETURN, operation,
    prefetch_rule as rule,
};
use super::mapping::{self, Sources};
use super::memo::Replies;
use super::memo::request::Request;
use super::pool::Pool;
use super::shared_memory::{SharedFile, SharedMemory};
use super::stub::{Stub, refused};
use super::write_tracker;

const _: () =
    assert!(matches!(platform::VDSO_FUNCTIONS, [CLOCK_GETTIME, GETTIMEOFDAY, TIME_OR_SIGRETURN]));

#[derive(Debug)]
pub(super) struct Processes {
    pub(super) pool: Rc<Pool>,
    files: Rc<RefCell<HostFiles>>,
    pub(super) code: Rc<RefCell<Code>>,
    /// A process without a program. Each new space starts as a fork of it.
    empty: Rc<RefCell<Stub>>,
    /// Equal address spaces share one process. It forks when one of them is used, so a run pays
    /// nothing for the processes of its snapshot that never wake up.
    spaces: BTreeMap<Space, Rc<RefCell<Stub>>>,
    last_space: u32,
    /// The spaces whose processes may lag behind the kernel's requests.
    starts: Starts,
    /// The only space that can have waiting requests. So their effects on shared memory keep their
    /// order.
    current: Option<Space>,
    /// Whether the current space has not changed since its stub prefetched memory.
    is_prefetch_valid: bool,
    /// The bytes that a thread's saved vector registers take.
    vector_size: u64,
    shared: SharedMemory,
    failure: Option<Failure>,
}

impl Processes {
    pub(super) fn new(
        mut empty: Stub,
        shared: SharedMemory,
        files: Rc<RefCell<HostFiles>>,
        code: Rc<RefCell<Code>>,
        start_replies: Rc<RefCell<Replies>>,
    ) -> Self {
        let vector_size = empty.mailbox().vector_size.get().max(arch::VECTOR_SIZE);
        let prepared = map_fixed_areas(&mut empty);
        Self {
            pool: Rc::clone(&empty.pool),
            files,
            code,
            empty: Rc::new(RefCell::new(empty)),
            spaces: BTreeMap::new(),
            last_space: 0,
            starts: Starts::new(start_replies),
            current: None,
            is_prefetch_valid: false,
            vector_size,
            shared,
            failure: prepared.err(),
        }
    }

    /// See [`Platform::duplicate`].
    pub(super) fn copy(&mut self) -> Self {
        self.finish_starts();
        self.flush();
        // The memory of dropped copies should be free before the next one needs its own.
        self.pool.reap(None);
        self.pool.affinity.rebalance();
        let (shared, result) = self.shared.fork();
        self.or_fail(result);
        Self {
            pool: Rc::clone(&self.pool),
            files: Rc::clone(&self.files),
            code: Rc::clone(&self.code),
            empty: Rc::clone(&self.empty),
            spaces: self.spaces.clone(),
            starts: self.starts.fork(),
            shared,
            failure: self.failure.clone(),
            ..*self
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Fails, unless there is an earlier reason.
    pub(super) fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }

    /// Whether the same requests would get the same replies again.
    pub(super) fn is_repeatable(&self) -> bool {
        !self.has_failed() && self.code.borrow().warnings.is_empty()
    }

    /// Counts a file among those that runs depend on, although no real process may ever map it.
    pub(super) fn announce(&self, path: &str, protection: u32) {
        self.files.borrow().depend_on(path);
        if protection & libc::PROT_EXEC as u32 == 0 {
            return;
        }
        if let Err(error) =
            self.code.borrow_mut().copy(path, 0..0, || self.files.borrow().map(path))
        {
            debug!(path, %error, "cannot read a program: it is missing from the list of programs");
        }
    }

    fn add(&mut self, stub: Rc<RefCell<Stub>>) -> Space {
        self.last_space += 1;
        self.spaces.insert(Space(self.last_space), stub);
        Space(self.last_space)
    }

    /// The parts of a range that map the code of files, as an address and its positions.
    fn mapped_code(&mut self, space: Space, range: Range<u64>) -> Vec<(u64, Range<u64>)> {
        self.with_real_process(space, |this| this.spaces[&space].borrow().code_map.copies(&range))
    }

    /// Carries out all waiting requests.
    fn flush(&mut self) {
        self.is_prefetch_valid = false;
        if let Some(space) = self.current {
            self.with_current(space, Stub::flush);
            self.current = None;
        }
    }

    /// Works with the process of a space. After a failure, nothing happens any more.
    fn with_stub<T>(
        &mut self,
        space: Space,
        work: impl FnOnce(&mut Stub) -> Result<T, Failure>,
    ) -> Option<T> {
        // The state of a start cannot account for arbitrary work.
        self.finish_start(space);
        if self.current != Some(space) {
            self.flush();
            self.current = Some(space);
        }
        self.with_current(space, work)
    }

    fn with_current<T>(
        &mut self,
        space: Space,
        work: impl FnOnce(&mut Stub) -> Result<T, Failure>,
    ) -> Option<T> {
        self.or_fail(self.shared.swap_in().map(drop));
        if self.failure.is_some() {
            return None;
        }

        let stub = self.spaces.get_mut(&space).expect("the kernel uses only its own spaces");
        let attempt = || {
            // Copy on write: another space or a snapshot still needs the process as it is.
            if Rc::strong_count(stub) > 1 {
                let copy = stub.borrow_mut().fork()?;
                *stub = Rc::new(RefCell::new(copy));
            }
            let stub = &mut stub.borrow_mut();
            write_tracker::protect_clean(stub, &self.shared)?;
            let result = work(stub);
            write_tracker::report(stub, &mut self.shared);
            result
        };

        match attempt() {
            Ok(result) => Some(result),
            Err(failure) => {
                self.failure = Some(failure);
                None
            }
        }
    }

    /// Lets a thread of a space run. `None` if a debugger has stopped it before the end of its
    /// turn.
    fn execute(
        &mut self,
        space: Space,
        work: impl FnOnce(&mut Stub, &mut Code) -> Result<Option<Trap>, Failure>,
    ) -> Option<Trap> {
        let code = Rc::clone(&self.code);
        let trap = self.with_stub(space, |stub| work(stub, &mut code.borrow_mut()));
        self.is_prefetch_valid = true;
        trap.unwrap_or_else(|| self.failure.clone().map(Trap::Failed))
    }

    /// Queues a request that changes the memory of a space.
    fn modify(&mut self, space: Space, work: impl FnOnce(&mut Stub) -> Result<(), Failure>) {
        self.with_stub(space, work);
        self.is_prefetch_valid = false;
    }

    fn with_shared<T: Default>(&mut self, work: impl FnOnce(&SharedFile) -> io::Result<T>) -> T {
        self.flush();
        self.or_fail(self.shared.swap_in().and_then(work))
    }

    /// Keeps an error of the shared memory as the machine's failure, and continues with a default.
    fn or_fail<T: Default>(&mut self, result: io::Result<T>) -> T {
        result.unwrap_or_else(|error| {
            self.fail(refused("use shared memory")(error));
            T::default()
        })
    }
}

/// Maps what every process inherits: room for saved vector registers, the vDSO, and the table that
/// tells the stub which buffers to send along with each system call.
fn map_fixed_areas(stub: &mut Stub) -> Result<(), Failure> {
    mapping::map_zeros(stub, VECTOR_AREAS)?;
    mapping::map_zeros(stub, VDSO..PREFETCH_TABLE + size_of::<PrefetchTable>() as u64)?;
    stub.write(VDSO, &platform::vdso_image())?;
    stub.write(PREFETCH_TABLE, &prefetch_table())
}

/// Longer paths cost another round trip.
const PATH_PREFETCH_SIZE: u16 = 256;

/// The bytes of the [`PrefetchTable`].
fn prefetch_table() -> Vec<u8> {
    let table: PrefetchTable = std::array::from_fn(|number| {
        std::array::from_fn(|index| match platform::arguments(number).get(index) {
            None | Some(Argument::Decimal | Argument::Hex | Argument::Output) => [0, 0],
            Some(Argument::Path) => [rule::PATH, PATH_PREFETCH_SIZE],
            Some(Argument::Input) => [rule::ARRAY, 1],
            Some(Argument::Struct(size)) => [rule::STRUCT, *size],
            Some(Argument::Array(size)) => [rule::ARRAY, *size],
            Some(Argument::Gather) => [rule::GATHER, 0],
            Some(Argument::SentMessage) => [rule::SENT_MESSAGE, 0],
            Some(Argument::ReceivedMessage) => [rule::RECEIVED_MESSAGE, 0],
            Some(Argument::Stack(size)) => [rule::STACK, *size],
        })
    });
    table.as_flattened().as_flattened().iter().flat_map(|half| half.to_ne_bytes()).collect()
}

impl Platform for Processes {
    fn create(&mut self) -> Space {
        let space = self.add(Rc::clone(&self.empty));
        if self.pool.options.saves_starts {
            self.starts.begin(space);
        }
        space
    }

    fn end_start(&mut self, space: Space) {
        self.finish_start(space);
    }

    fn fork(&mut self, space: Space) -> Space {
        self.with_real_process(space, Self::flush);
        self.add(Rc::clone(&self.spaces[&space]))
    }

    fn destroy(&mut self, space: Space) {
        self.flush();
        self.starts.discard(space);
        self.spaces.remove(&space);
    }

    fn change(&mut self, space: Space, range: Range<u64>, change: Change) {
        // Shared memory changes without any request, so mapping it ends a start.
        let is_private = !matches!(change, Change::Map { backing: Backing::Shared(_), .. });
        if self.starts.contains(space) && is_private {
            let state = self.starts.key(space, ("change", &range, &change));
            return self.starts.defer(
                space,
                state,
                Request::Change(space, Box::new((range, change))),
            );
        }
        self.finish_start(space);

        let files = Rc::clone(&self.files);
        let code = Rc::clone(&self.code);
        let shared = self.shared.file();
        let sources =
            Sources { files: &files.borrow(), code: &mut code.borrow_mut(), shared: &shared };
        self.modify(space, |stub| mapping::apply(stub, sources, &range, change));
    }

    fn read(&mut self, space: Space, address: u64, bytes: &mut [u8]) {
        if self.starts.contains(space) {
            return self.read_in_start(space, address, bytes);
        }
        let is_prefetch_valid = self.is_prefetch_valid && self.current == Some(space);
        self.with_stub(space, |stub| {
            let is_done = is_prefetch_valid && stub.read_prefetched(address, bytes);
            if is_done { Ok(()) } else { stub.read(address, bytes) }
        });
    }

    fn write(&mut self, space: Space, address: u64, bytes: &[u8]) {
        if self.starts.contains(space) {
            let state = self.starts.key(space, ("write", address, Key::of_bytes(bytes)));
            return self.starts.defer(space, state, Request::Write(space, address, bytes.into()));
        }
        self.modify(space, |stub| stub.write(address, bytes));
    }

    fn vector_size(&self) -> u64 {
        self.vector_size
    }

    fn save_vectors(&mut self, space: Space, address: u64) {
        if self.starts.contains(space) {
            let state = self.starts.key(space, ("save vectors", address));
            return self.starts.defer(space, state, Request::SaveVectors(space, address));
        }
        let size = self.vector_size;
        self.modify(space, |stub| {
            write_tracker::unprotect(stub, address, size)?;
            stub.push(operation::SAVE_VECTORS, [address])
        });
    }

    fn load_vectors(&mut self, space: Space, address: Option<u64>) {
        if self.starts.contains(space) {
            let state = self.starts.key(space, ("load vectors", address));
            return self.starts.defer(space, state, Request::LoadVectors(space, address));
        }
        self.with_stub(space, |stub| stub.push(operation::LOAD_VECTORS, [address.unwrap_or(0)]));
    }

    fn run(&mut self, space: Space, registers: &mut Registers, turn: &mut Turn) -> Trap {
        if self.starts.contains(space) {
            return self.run_in_start(space, registers, turn);
        }
        let trap =
            self.execute(space, |stub, code| Thread::new(stub, registers, turn, code)?.run());
        trap.expect("only a probe stops within a turn")
    }

    fn probe(
        &mut self,
        space: Space,
        registers: &mut Registers,
        turn: &mut Turn,
        probe: &mut Probe<'_>,
    ) -> Option<Trap> {
        self.execute(space, |stub, code| Thread::new(stub, registers, turn, code)?.run_with(probe))
    }

    fn accesses(&mut self, space: Space, registers: &Registers) -> Vec<Access> {
        let code = Rc::clone(&self.code);
        let address = registers.0[Registers::PC];
        let code =
            self.with_stub(space, |stub| execute::fetch(stub, &mut code.borrow_mut(), address));
        code.map(|code| arch::accesses(&code, registers)).unwrap_or_default()
    }

    fn stack(&mut self, space: Space, registers: &Registers) -> Vec<Location> {
        let code = Rc::clone(&self.code);
        let walk = |stub: &mut Stub| {
            stub.flush()?;
            let map = stub.code_map.clone();
            let read = |address| {
                let mut word = [0; 8];
                stub.read(address, &mut word).ok().map(|()| u64::from_le_bytes(word))
            };
            Ok(super::unwind::walk(registers, &map, &code.borrow().modules, read))
        };
        self.with_stub(space, walk).unwrap_or_default()
    }

    fn describe(&self, stack: &[Location]) -> Vec<Frame> {
        self.code.borrow_mut().describe(stack)
    }

    fn variable(&mut self, space: Space, address: u64) -> Option<String> {
        // The data of a file follows its code, at the distance that the linker has chosen.
        let (code_address, positions) = self.mapped_code(space, 0..address.max(1)).pop()?;
        let code = self.code.borrow();
        let (module, code_offset) = code.modules.at(positions.start);
        module.program.variable(code_offset, address - code_address)
    }

    fn export(&mut self, space: Space, name: &str) -> Option<u64> {
        let copies = self.mapped_code(space, 0..u64::MAX);
        let code = self.code.borrow();
        copies.into_iter().find_map(|(address, positions)| {
            let (module, start) = code.modules.at(positions.start);
            let export = module.program.export(name)?;
            let distance = export.wrapping_sub(module.program.elf()?.address_of_mapping(start)?);
            Some(address.wrapping_add(distance))
        })
    }

    fn runtime(&mut self, space: Space) -> Option<platform::Runtime> {
        let copies = self.mapped_code(space, 0..u64::MAX);
        let code = self.code.borrow();
        copies
            .iter()
            .find_map(|(_, positions)| code.modules.module(positions.start).program.runtime())
    }

    fn place(&mut self, name: &str) -> PlaceId {
        self.code.borrow_mut().locations.id(name)
    }

    fn read_shared(&mut self, offset: u64, bytes: &mut [u8]) {
        self.with_shared(|shared| shared.file.read_exact_at(bytes, offset));
    }

    fn write_shared(&mut self, offset: u64, bytes: &[u8]) {
        self.with_shared(|shared| shared.write(offset, bytes));
    }

    fn clear_shared(&mut self, range: Range<u64>) {
        self.acknowledge_dirty(range.clone());
        self.with_shared(|shared| shared.clear(range));
    }

    fn dirty_shared(&mut self, range: Range<u64>) -> Vec<Range<u64>> {
        self.flush();
        self.or_fail(self.shared.written_within(&range))
    }

    fn acknowledge_dirty(&mut self, range: Range<u64>) {
        self.flush();
        self.shared.forget_writes(&range);
    }

    fn host_file(&mut self, path: &str) -> Option<HostFile> {
        self.files.borrow_mut().file(path)
    }

    fn host_permissions(&mut self, path: &str) -> Option<protosim_kernel::Permissions> {
        self.files.borrow().permissions(path)
    }

    fn host_directory(&mut self, path: &str) -> Vec<String> {
        self.files.borrow_mut().directory(path)
    }

    fn read_host(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> Option<usize> {
        self.files.borrow_mut().read(path, offset, bytes)
    }

    fn duplicate(&mut self) -> Box<dyn Platform> {
        Box::new(self.copy())
    }
}
