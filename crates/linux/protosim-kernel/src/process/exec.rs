//! Starting programs: `execve`, and the first process of a job.
//!
//! Both end in [`execute`], which has three steps: [`resolve`] finds and checks the executable,
//! [`reset_process`] discards the old program, and [`load`] maps the new one. Only the first can
//! fail.
//!
//! No real `execve` takes place: the kernel asks the platform for an empty address space, and fills
//! it itself.

use std::collections::BTreeMap;

use super::address_space::{Area, STACK_TOP};
use super::credentials::{Credentials, GrantedIds};
use super::elf::Elf;
use super::limits::Limits;
use super::linking::{self, Linking, PLACEHOLDER_RANDOM};
use super::signal::SIG_IGN;
use super::{AddressSpace, INIT, Process, Settings, Signal, Thread, exit, memory, time};
use crate::abi::*;
use crate::call::{Attempt, Call, Outcome, Stop};
use crate::clock::SECOND;
use crate::config::{Command, Stdio};
use crate::console::Console;
use crate::descriptors::{self, Descriptors, FileId, Object, release};
use crate::event::{Exit, Job, Stream};
use crate::kernel::Kernel;
use crate::platform::{Platform, Registers, VDSO};
use crate::{Error, fs};

/// Where Linux puts a position-independent executable if it does not randomize addresses.
const PROGRAM_BASE: u64 = 0x5555_5555_4000;

/// The longest argument or environment variable: Linux's `MAX_ARG_STRLEN`.
const STRING_MAX: usize = 32 * PAGE as usize;
/// The size limit of all arguments, and that of the environment, with their pointers.
const STRINGS_MAX: usize = 2 << 20;
/// `execve(2)` lets the interpreter of a script be a script itself, but limits the depth.
const SCRIPT_DEPTH_MAX: usize = 5;
/// The bytes of a `#!` line that count.
const SHEBANG_MAX: usize = 256;
/// The search path of a command whose environment has none.
const DEFAULT_PATH: &str = "/usr/bin:/bin";

// The sizes of the values behind `AT_RANDOM` and `AT_PLATFORM`.
const RANDOM_SIZE: u64 = 16;
const PLATFORM_SIZE: u64 = 8;

type Strings = Vec<Vec<u8>>;

/// A checked executable that is ready to be loaded.
#[derive(Debug)]
struct Executable {
    file: FileId,
    program: Elf,
    linker: Option<Elf>,
}

/// Reads a null-terminated array of C strings, such as `argv`. A null address is an empty array.
fn read_strings(call: &mut Call<'_>, mut address: u64) -> Result<Strings, Errno> {
    const BATCH_MAX: usize = 64;

    let mut strings = Vec::new();
    let mut size = 0;
    while address != 0 && size < STRINGS_MAX {
        // Pointers are read in batches, because each read is a round trip to the process.
        let left_in_page = (PAGE - address % PAGE) as usize / u64::SIZE;
        let batch = call.read(address, left_in_page.clamp(1, BATCH_MAX) * u64::SIZE)?;
        for pointer in batch.chunks(u64::SIZE).map(u64::from_bytes) {
            if pointer == 0 {
                return Ok(strings);
            }
            let too_long = |error| if error == Errno::ENAMETOOLONG { Errno::E2BIG } else { error };
            let string = call.read_string(pointer, STRING_MAX).map_err(too_long)?;
            size += string.len() + 1 + u64::SIZE;
            strings.push(string);
        }
        address += batch.len() as u64;
    }
    if address == 0 { Ok(strings) } else { Err(Errno::E2BIG) }
}

pub(crate) fn execve(call: &mut Call<'_>, path: u64, arguments: u64, environment: u64) -> Outcome {
    let path = call.read_path(path)?;
    execute_with_lists(call, &path, arguments, environment)
}

pub(crate) fn execveat(
    call: &mut Call<'_>,
    directory: u64,
    path: u64,
    arguments: u64,
    environment: u64,
    flags: u64,
) -> Outcome {
    let at = fs::At::new(directory, path).with(flags);
    let mut path = call.read_path(path)?;
    if flags & !(AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0 {
        return Err(Errno::EINVAL.into());
    }
    if at.is_link(call)? {
        return Err(Errno::ELOOP.into());
    }

    // `execveat(2)` names the program `/dev/fd/N/path`, so that an interpreter can open it.
    if directory as i32 != AT_FDCWD && !path.starts_with(b"/") {
        let separator = if path.is_empty() { "" } else { "/" };
        path.splice(..0, format!("/dev/fd/{}{separator}", directory as i32).into_bytes());
    }
    execute_with_lists(call, &path, arguments, environment)
}

fn execute_with_lists(
    call: &mut Call<'_>,
    path: &[u8],
    arguments: u64,
    environment: u64,
) -> Outcome {
    let mut arguments = read_strings(call, arguments)?;
    let environment = read_strings(call, environment)?;
    // Like Linux since 5.18, make sure that `argv[0]` exists.
    if arguments.is_empty() {
        arguments.push(Vec::new());
    }
    execute(call, path, arguments, &environment)
}

fn execute(
    call: &mut Call<'_>,
    path: &[u8],
    mut arguments: Strings,
    environment: &Strings,
) -> Outcome {
    let mut opened = Vec::new();
    let result = resolve(call, path, &mut arguments, &mut opened);
    if let Ok(Executable { file, program, linker }) = &result {
        reset_process(call, path);
        call.process().program = fs::path_of(call.kernel, *file);
        let honors_setuid = !call.process().settings.no_new_privileges;
        let granted =
            if honors_setuid { fs::granted_ids(call.kernel, *file) } else { GrantedIds::default() };
        call.process().credentials.execute(granted);
        load(call, program, linker.as_ref(), path, &arguments, environment);
    }

    // The new mappings have references of their own.
    for file in opened {
        release(call.kernel, call.platform, file);
    }
    result.map(|_| 0)
}

/// Follows `#!` lines to an executable and its dynamic linker. All files are added to `opened`.
fn resolve(
    call: &mut Call<'_>,
    path: &[u8],
    arguments: &mut Strings,
    opened: &mut Vec<FileId>,
) -> Outcome<Executable> {
    let mut open = |call: &mut Call<'_>, path: &[u8]| {
        fs::open_executable(call, path).inspect(|file| opened.push(*file))
    };
    let mut path = path.to_vec();
    for _ in 0..SCRIPT_DEPTH_MAX {
        let file = open(call, &path)?;
        let start = fs::read(call, file, SHEBANG_MAX, Some(0))?;
        let Some(line) = start.strip_prefix(b"#!") else {
            let capabilities = fs::granted_ids(call.kernel, file).capabilities;
            if capabilities.is_some_and(|wanted| wanted.are_denied_to(call.credentials())) {
                return Err(Errno::EPERM.into());
            }
            let program = Elf::read(call, file)?;
            let mut linker = None;
            if let Some(linker_path) = &program.interpreter {
                let linker_file = open(call, linker_path)?;
                linker = Some(Elf::read(call, linker_file)?);
            }
            return Ok(Executable { file, program, linker });
        };

        // The interpreter, at most one argument for it, and the script's path replace `argv[0]`.
        let line = line.split(|byte| *byte == b'\n').next().unwrap_or_default().trim_ascii();
        let words = line.splitn(2, u8::is_ascii_whitespace).map(|word| word.trim_ascii().to_vec());
        arguments.splice(..arguments.len().min(1), words.chain([path]));
        path = arguments[0].clone();
    }
    Err(Errno::ELOOP.into())
}

/// Gives the caller an empty address space, and drops all else that `execve` does not keep.
fn reset_process(call: &mut Call<'_>, path: &[u8]) {
    let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let mut thread = Thread::new(call.pid, Vec::new(), 0);
    thread.rename(name);
    thread.priority = call.thread().priority;
    thread.mask = call.thread().mask;
    thread.pending = std::mem::take(&mut call.thread().pending);

    // All other threads end, and the caller becomes the main thread.
    exit::forget_threads(call.kernel, call.platform, call.pid);
    call.tid = call.pid;
    call.kernel.tasks.threads.insert(call.tid, thread);

    call.space = call.platform.create();
    let space = call.space;
    let mut memory = AddressSpace::default();
    memory.vectors_of = Some(call.tid);
    call.kernel.tasks.spaces.insert(space, memory);
    call.platform.load_vectors(space, None);

    let process = call.process();
    let old = std::mem::replace(&mut process.space, space);
    process.vfork_parent = None;
    process.has_executed = true;
    process.exit_signal = Some(Signal::CHLD);
    process.settings = process.settings.after_exec();

    // `execve(2)`: ignored signals stay ignored, and of the timers only `alarm` survives.
    process.actions.retain(|_, action| action.handler == SIG_IGN);
    process.timers.retain(|id, _| *id == time::ALARM);
    for (number, descriptor) in process.descriptors.by_number.clone() {
        if descriptor.closes_on_exec {
            descriptors::close(call.kernel, call.platform, call.pid, number).ok();
        }
    }
    memory::release_space(call.kernel, call.platform, old);
}

/// Concatenates strings, each with its terminator.
fn joined(strings: &Strings) -> Vec<u8> {
    strings.iter().flat_map(|string| string.iter().copied().chain([0])).collect()
}

/// Maps the program and its first stack.
fn load(
    call: &mut Call<'_>,
    program: &Elf,
    linker: Option<&Elf>,
    path: &[u8],
    arguments: &Strings,
    environment: &Strings,
) {
    let base = if program.is_relocatable { PROGRAM_BASE } else { 0 };
    program.load(call, base);
    let heap = (base + program.end).next_multiple_of(PAGE);
    call.kernel.tasks.memory(call.space).heap = heap..heap;

    // A dynamically linked program starts in its linker, which finds it through `AT_PHDR`.
    let mut entry = base.wrapping_add(program.entry);
    let mut linker_base = 0;
    if let Some(linker) = linker {
        let free =
            call.kernel.tasks.memory(call.space).find_free(linker.end.next_multiple_of(PAGE));
        linker_base = free.expect("executables are much smaller than an address space").start;
        linker.load(call, linker_base);
        entry = linker_base.wrapping_add(linker.entry);
    }

    let stack = STACK_TOP - call.process().limits.stack()..STACK_TOP;
    memory::map(call, Area::anonymous(stack, PROT_READ | PROT_WRITE));

    let layout = [
        [AT_PHDR.into(), base + program.headers_address],
        [AT_PHENT.into(), ElfSegment::SIZE as u64],
        [AT_PHNUM.into(), program.header_count],
        [AT_PAGESZ.into(), PAGE],
        [AT_BASE.into(), linker_base],
        [AT_ENTRY.into(), base.wrapping_add(program.entry)],
    ];
    let stack = build_stack(call, &layout, path, arguments, environment);
    let Registers(registers) = &mut call.thread().registers;
    registers[Registers::PC] = entry;
    registers[Registers::SP] = stack.pointer;

    let FirstStack { command_line, writes, .. } = stack;
    let linking = Linking { program: base..base + program.end, command_line, writes };
    if linker
        .is_some_and(|linker| linking::accepts_placeholders(call, program, linker, environment))
    {
        call.process().linking = Some(Box::new(linking));
    } else {
        linking.finish(call);
    }
}

/// A stack with placeholders, and the values that replace them. See [`Linking`].
struct FirstStack {
    pointer: u64,
    command_line: Vec<u8>,
    writes: [(u64, Vec<u8>); 2],
}

/// The addresses of strings that are [`joined`] at `address`.
fn pointers(strings: &Strings, mut address: u64) -> Vec<u64> {
    let mut pointers = Vec::new();
    for string in strings {
        pointers.push(address);
        address += string.len() as u64 + 1;
    }
    pointers
}

/// Builds the first stack, as section 3.4 of the System V ABI describes it. `layout` is the part of
/// the auxiliary vector that describes the executable.
fn build_stack(
    call: &mut Call<'_>,
    layout: &[[u64; 2]],
    path: &[u8],
    arguments: &Strings,
    environment: &Strings,
) -> FirstStack {
    // The top of the stack has the data that the tables below it point to. It ends with the
    // terminator of the path and a null word. The arguments get whole pages, so that their lengths
    // rarely change another address.
    let command_line = joined(arguments);
    let variables = joined(environment);
    let machine = Record::new(MACHINE.into()).padded(PLATFORM_SIZE as usize).into_bytes();
    let room = vec![0; 1 + command_line.len().next_multiple_of(PAGE as usize)];
    let lower = [&PLACEHOLDER_RANDOM[..], &machine, &arguments[0], &room].concat();
    let text = [&lower[..], &variables, path, &[0; 9]].concat();
    let random = STACK_TOP - text.len() as u64;
    let boundary = random + lower.len() as u64;
    let first_argument = boundary - command_line.len() as u64;
    let path = boundary + variables.len() as u64;

    let credentials = call.credentials();
    let auxiliary = [
        [AT_UID.into(), credentials.user.real.into()],
        [AT_EUID.into(), credentials.user.effective.into()],
        [AT_GID.into(), credentials.group.real.into()],
        [AT_EGID.into(), credentials.group.effective.into()],
        [AT_PLATFORM.into(), random + RANDOM_SIZE],
        [AT_CLKTCK.into(), SECOND / time::CLOCK_TICK],
        [AT_SECURE.into(), credentials.is_elevated().into()],
        [AT_RANDOM.into(), random],
        [AT_EXECFN.into(), path],
        [AT_SYSINFO_EHDR.into(), VDSO],
        // A signal frame needs room for the vector registers and for the rest of the context.
        [AT_MINSIGSTKSZ.into(), MINSIGSTKSZ.max(call.platform.vector_size() + 1024)],
    ];
    let auxiliary = [layout, &auxiliary, CAPABILITIES, &[[0; 2]]].concat();

    // The tables are `argc`, `argv`, `envp`, and the auxiliary vector of `getauxval(3)`. At first,
    // each argument is a copy of the program's name, which the linker needs for its errors.
    let argc = [arguments.len() as u64];
    let names = vec![random + RANDOM_SIZE + PLATFORM_SIZE; arguments.len()];
    let envp = pointers(environment, boundary);
    let words = [&argc[..], &names, &[0], &envp, &[0], auxiliary.as_flattened()].concat();

    // The ABI requires a 16-byte aligned stack.
    let pointer = (random - 8 * words.len() as u64) & !15;
    let bytes = |words: Vec<u64>| Vec::from_iter(words.into_iter().flat_map(u64::to_le_bytes));
    call.platform.write(call.space, random, &text);
    call.platform.write(call.space, pointer, &bytes(words));

    // `/proc/PID/cmdline` and `environ` read these ranges.
    call.process().arguments = first_argument..boundary;
    call.process().environment = boundary..path;
    call.process().auxiliary = auxiliary.into_iter().flat_map(Layout::to_bytes).collect();

    let writes = [
        (random, call.entropy(RANDOM_SIZE as usize)),
        (pointer + 8, bytes(pointers(arguments, first_argument))),
    ];
    FirstStack { pointer, command_line, writes }
}

/// Starts the first process of a job.
pub(crate) fn start(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    job: Job,
    command: &Command,
) -> Result<(), Error> {
    let name = command.arguments.first().ok_or(Error::EmptyCommand)?;
    let directory = fs::directory(kernel, platform, command.directory.as_bytes())
        .map_err(|error| Error::Directory(command.directory.clone(), error))?;
    let (pid, parent) = kernel.tasks.ids_of_leader(job, command.namespace);
    let space = platform.create();
    let mut process = Process {
        job,
        credentials: Credentials::new(&command.user),
        descriptors: Descriptors::default(),
        directory,
        umask: 0o022,
        limits: Limits::default(),
        program: String::new(),
        arguments: 0..0,
        environment: 0..0,
        auxiliary: Vec::new(),
        linking: None,
        has_executed: false,
        forked_from: String::new(),
        space,
        parent,
        group: pid,
        session: pid,
        leads_job: false,
        is_init: pid == INIT,
        vfork_parent: None,
        exit_signal: Some(Signal::CHLD),
        settings: Settings::default(),
        children_time: 0,
        actions: BTreeMap::new(),
        pending: Vec::new(),
        signals: 0,
        is_stopped: false,
        unreported_status: None,
        timers: BTreeMap::new(),
        started: kernel.now(),
        cpu_time: 0,
        draws: 0,
    };

    process.settings.no_new_privileges = command.user.no_new_privileges;
    for &(resource, [soft, hard]) in &command.limits {
        process.limits.by_resource[resource] = Rlimit { soft, hard };
    }

    kernel.tasks.processes.insert(pid, process);
    kernel.tasks.threads.insert(pid, Thread::new(pid, Vec::new(), 0));
    kernel.tasks.spaces.insert(space, AddressSpace::default());

    // The empty process now acts as if it had called `execve`.
    let attempt = Attempt { started: kernel.now(), ..Attempt::default() };
    let number = Sysno::execve;
    let args = [0; 6];
    let call = &mut Call { kernel, platform, pid, tid: pid, space, number, args, attempt };
    if let Err(stop) = search_and_execute(call, job, command) {
        // The process does not lead its job yet, so its exit causes no event.
        exit::end_process(call.kernel, call.platform, pid, Exit::Code(127));
        let error = if let Stop::Failed(error) = stop { error } else { Errno::EIO };
        return Err(Error::Exec(name.clone(), error));
    }
    call.process().leads_job = true;
    Ok(())
}

/// Opens the standard streams, and executes the command. A name without a slash is looked up in
/// `PATH`.
fn search_and_execute(call: &mut Call<'_>, job: Job, command: &Command) -> Outcome {
    if let Some(size) = command.terminal {
        crate::terminal::user::attach(call, size)?;
    } else if command.stdio == Stdio::Tty {
        crate::terminal::attach_log(call, job)?;
    } else {
        if command.stdio == Stdio::NoInput {
            fs::open_null(call)?;
        } else {
            call.open(Object::Console(Console::Input(job)), O_RDONLY)?;
        }
        call.open(Object::Console(Console::Output(job, Stream::Stdout)), O_WRONLY)?;
        call.open(Object::Console(Console::Output(job, Stream::Stderr)), O_WRONLY)?;
    }

    let arguments: Strings =
        command.arguments.iter().map(|text| text.as_bytes().to_vec()).collect();
    let variables = command.environment.iter();
    let environment =
        variables.clone().map(|(name, value)| format!("{name}={value}").into()).collect();
    let name = &command.arguments[0];
    if name.contains('/') {
        return execute(call, name.as_bytes(), arguments, &environment);
    }

    let path =
        variables.rev().find(|(name, _)| name == "PATH").map_or(DEFAULT_PATH, |(_, path)| path);
    for directory in path.split(':') {
        let candidate = format!("{directory}/{name}");
        let result = execute(call, candidate.as_bytes(), arguments.clone(), &environment);
        if result != Err(Errno::ENOENT.into()) {
            return result;
        }
    }
    Err(Errno::ENOENT.into())
}
