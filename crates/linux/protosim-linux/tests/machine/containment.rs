//! Nothing escapes: each test tries one way out with harmless input, and looks at the host
//! afterwards.
//!
//! `GUESTS` are the programs that try: this executable runs one of them when a test starts it
//! again.

use std::io::{BufRead as _, BufReader, ErrorKind};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use libc::*;
use protosim_kernel::platform::Registers;
use protosim_kernel::{Config, Event};
use protosim_linux::{Host, Options};

use crate::common::{self, machine_with};
use crate::mailbox::{ARENA, MAILBOX, Mailbox};
use crate::{Guest, Test, named, run, start};

pub(crate) const TESTS: &[Test] = named![
    files_of_the_host_do_not_change,
    private_files_of_the_host_must_be_shared,
    no_packet_leaves,
    signals_reach_no_real_process,
    overwritten_mailbox_gives_no_verdict,
    guest_that_overwrites_all_it_can_fails_alone,
    guest_can_have_the_addresses_of_the_simulator,
    forged_process_id_gets_no_signal,
    simulator_installs_no_signal_handler,
    raw_calls_are_refused_and_named,
    no_process_survives_the_simulator,
    memory_and_computing_have_limits,
    simulator_runs_under_the_filter_of_a_container,
    kernel_without_seccomp_is_an_error,
];
pub(crate) const GUESTS: &[Guest] = named![
    change_files,
    send,
    signal_all,
    overwrite,
    devastate,
    squat,
    forge,
    compare_handlers,
    call_raw,
    simulate,
    grow,
    compute,
    filtered
];

fn change_files(arguments: &[String]) {
    use std::fs;
    use std::os::fd::AsRawFd as _;
    use std::os::unix::fs::PermissionsExt as _;
    std::env::set_current_dir(&arguments[0]).unwrap();
    let file = fs::File::open("note").unwrap();
    let map = |sharing| unsafe { mmap(std::ptr::null_mut(), 4, 3, sharing, file.as_raw_fd(), 0) };
    let results = [
        fs::write("note", "changed"),
        fs::write("new", ""),
        fs::write(format!("/proc/self/fd/{}", file.as_raw_fd()), "changed"),
        fs::remove_file("note"),
        fs::rename("note", "other"),
        fs::hard_link("note", "/data/link"),
        fs::create_dir("directory"),
        fs::set_permissions("note", fs::Permissions::from_mode(0o600)),
        file.set_len(0),
    ];
    println!("{} {}", results.iter().all(Result::is_err), map(MAP_SHARED) == MAP_FAILED);
    unsafe { map(MAP_PRIVATE).cast::<u8>().write(b'!') };
    for own in ["/tmp", "/dev/shm"] {
        fs::write(format!("{own}/{}", arguments[1]), "").unwrap();
    }
}

fn files_of_the_host_do_not_change() {
    let directory = tempfile::tempdir().unwrap();
    let (path, note) = (directory.path().to_str().unwrap(), directory.path().join("note"));
    std::fs::write(&note, "kept").unwrap();
    let state = || {
        let metadata = note.metadata().unwrap();
        let count = directory.path().read_dir().unwrap().count();
        (std::fs::read(&note).unwrap(), metadata.permissions(), metadata.modified().unwrap(), count)
    };
    let before = state();
    let mut config = Config::new("one", [10, 0, 0, 1].into());
    config.visible = vec![common::directory(), path.to_owned()];
    let mut machine = Host::new(Options::default()).unwrap().machine(config, 0).unwrap();
    let name = format!("protosim-test-{}", std::process::id());
    assert_eq!(run(&mut machine, &["change_files", path, &name]), "true true\n");
    assert_eq!(state(), before);
    assert!(
        ["/tmp", "/dev/shm"].iter().all(|own| !std::fs::exists(format!("{own}/{name}")).unwrap())
    );
}

fn private_files_of_the_host_must_be_shared() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap().to_owned();
    for (name, mode) in [("closed", 0), ("private", 0o600), ("public", 0o644)] {
        let file = directory.path().join(name);
        std::fs::write(&file, format!("{name}\n")).unwrap();
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(mode)).unwrap();
    }
    for (shared, expected) in [(vec![], "public\n"), (vec![path.clone()], "private\npublic\n")] {
        let config =
            Config { visible: vec![path.clone()], ..Config::new("one", [10, 0, 0, 1].into()) };
        let host = Host::new(Options { shared, ..Options::default() }).unwrap();
        let mut machine = host.machine(config, 0).unwrap();
        let job =
            common::start(&mut machine, &["sh", "-c", &format!("! cat {path}/* 2>/dev/null")]);
        assert_eq!(common::finish(&mut machine, job), expected);
    }
}

fn send(arguments: &[String]) {
    println!("{:?}", TcpStream::connect(&arguments[0]).map_err(|error| error.kind()));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"hello", &arguments[1]).unwrap();
    println!("{}", UnixStream::connect(&arguments[2]).is_err());
}

fn no_packet_leaves() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("socket");
    let (tcp, udp) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let unix = UnixListener::bind(&path).unwrap();
    let [to_tcp, to_udp] = [tcp.local_addr(), udp.local_addr()].map(|to| to.unwrap().to_string());
    let output = run(
        &mut machine_with(Options::default(), 0),
        &["send", &to_tcp, &to_udp, path.to_str().unwrap()],
    );
    assert_eq!(output, "Err(ConnectionRefused)\ntrue\n");
    tcp.set_nonblocking(true)
        .and(udp.set_nonblocking(true))
        .and(unix.set_nonblocking(true))
        .unwrap();
    let errors = [tcp.accept().err(), udp.recv(&mut [0; 9]).err(), unix.accept().err()];
    assert_eq!(
        errors.map(|error| error.map(|error| error.kind())),
        [Some(ErrorKind::WouldBlock); 3]
    );
}

fn signal_all(arguments: &[String]) {
    let pid: pid_t = arguments[0].parse().unwrap();
    // A simulated process may have the same number by chance.
    unsafe { signal(SIGTERM, SIG_IGN) };
    unsafe {
        (kill(pid, SIGTERM), syscall(SYS_tkill, pid, SIGTERM), syscall(SYS_pidfd_open, pid, 0))
    };
}

fn signals_reach_no_real_process() {
    let mut bystander = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let pid = bystander.id().to_string();
    assert_eq!(run(&mut machine_with(Options::default(), 0), &["signal_all", &pid]), "");
    assert!(bystander.wait().unwrap().success());
}

const CORRUPTED: &str = "it has overwritten memory that belongs to the simulator\n";

fn overwrite(arguments: &[String]) {
    let [start, length, byte] = [0, 1, 2].map(|index| arguments[index].parse().unwrap());
    unsafe { (MAILBOX as *mut u8).add(start).write_bytes(byte as u8, length) };
}

fn overwritten_mailbox_gives_no_verdict() {
    let clock = std::mem::offset_of!(Mailbox, clock);
    for (start, length, byte) in [(0, 4096, 0), (0, 4096, 1), (0, 4096, 255), (clock, 1, 1)] {
        let [start, length, byte] = [start, length, byte].map(|number| number.to_string());
        let output =
            run(&mut machine_with(Options::default(), 0), &["overwrite", &start, &length, &byte]);
        assert!(output.ends_with(CORRUPTED), "{length} bytes of {byte} at {start}: {output}");
    }
}

/// The mappings of a real process of this thread's machines, as pairs of numbers.
fn real_mappings() -> Vec<String> {
    let children = std::fs::read_to_string("/proc/thread-self/children").unwrap();
    let maps =
        children.split(' ').flat_map(|pid| std::fs::read_to_string(format!("/proc/{pid}/maps")));
    let maps = maps.max_by_key(String::len).unwrap();
    let ranges = maps.lines().flat_map(|line| line.split(' ').next().unwrap().split('-'));
    ranges.map(|word| u64::from_str_radix(word, 16).unwrap().to_string()).collect()
}

/// Fills up to 8 MiB of a range with one byte, after it has tried to get the rights to it.
fn devastate(arguments: &[String]) {
    /// Zeros are the rights to all protection keys.
    extern "C" fn clear_saved_vectors(_: c_int, _: *mut siginfo_t, _context: *mut ucontext_t) {
        // The header of `xsave` says which registers differ from zero.
        #[cfg(target_arch = "x86_64")]
        unsafe {
            (*_context).uc_mcontext.fpregs.add(1).cast::<u64>().write(3);
        }
    }
    unsafe {
        let sa_sigaction = clear_saved_vectors as *const () as usize;
        let action = sigaction { sa_sigaction, sa_flags: SA_SIGINFO, ..std::mem::zeroed() };
        sigaction(SIGUSR1, &raw const action, std::ptr::null_mut());
        raise(SIGUSR1);
        let [start, end, byte] = [0, 1, 2].map(|index| arguments[index].parse::<usize>().unwrap());
        (start as *mut u8).write_bytes(byte as u8, (end - start).min(8 << 20));
    }
    println!("survives");
}

fn guest_that_overwrites_all_it_can_fails_alone() {
    // A stub without its own memory may loop.
    let options = Options { compute_limit: Duration::from_secs(1), ..Options::default() };
    let mut snapshot = machine_with(options, 0);
    let sound = |mut machine| (run(&mut machine, &["observe"]), machine.hash());
    common::start(&mut snapshot, &["sleep", "inf"]);
    common::run_until(&mut snapshot, |_| false);
    let (mappings, before) = (real_mappings(), sound(snapshot.fork()));
    let (heap, stack) = (Box::new([7u8; 64]), [7u8; 64]);
    for canary in [&*heap, &stack] {
        let [start, end] = [0, 64].map(|offset| (canary.as_ptr() as usize + offset).to_string());
        assert_eq!(run(&mut snapshot.fork(), &["devastate", &start, &end, "0"]), "signal 11\n");
        assert_eq!(std::hint::black_box(canary), &[7; 64]);
    }
    let is_migrating = (stack.as_ptr() as u64).wrapping_sub(ARENA) < 1 << 42;
    assert_eq!(mappings.contains(&ARENA.to_string()), is_migrating);
    for (range, byte) in mappings.chunks(2).flat_map(|range| [(range, "0"), (range, "165")]) {
        let output = run(&mut snapshot.fork(), &["devastate", &range[0], &range[1], byte]);
        if range[0] == ARENA.to_string() {
            assert_eq!(output, "signal 11\n");
        }
    }
    assert_eq!(sound(snapshot), before);
}

fn squat(arguments: &[String]) {
    let address = arguments[0].parse::<usize>().unwrap() as *mut c_void;
    let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
    if unsafe { mmap(address, 64 << 20, PROT_READ | PROT_WRITE, flags, -1, 0) } == address {
        unsafe { address.write_bytes(165, 64 << 20) };
    }
    println!("done");
}

fn guest_can_have_the_addresses_of_the_simulator() {
    let address = (squat as *const () as usize - (16 << 20)) & !0xfff;
    assert_eq!(
        run(&mut machine_with(Options::default(), 0), &["squat", &address.to_string()]),
        "done\n"
    );
}

/// Replies in the place of the stub: first with a `fork`, and then with another process as its child.
fn forge(arguments: &[String]) {
    let mailbox = unsafe { &*(MAILBOX as *const Mailbox) };
    mailbox.registers[Registers::NUMBER].set(SYS_clone as u64);
    mailbox.registers[Registers::ARGUMENTS[0]].set(SIGCHLD as u64);
    loop {
        mailbox.result.set(arguments[0].parse().unwrap());
        mailbox.to_simulator.post(mailbox.ticket.get() as u32);
        while mailbox.to_stub.try_wait().is_none() {}
    }
}

fn forged_process_id_gets_no_signal() {
    let mut bystander = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let pid = bystander.id().to_string();
    let output = run(&mut machine_with(Options::default(), 0), &["forge", &pid]);
    assert!(bystander.wait().unwrap().success());
    assert!(output.ends_with(CORRUPTED), "{output}");
}

/// A real simulator, which prints whether its handlers are the same while a machine exists.
fn compare_handlers(_: &[String]) {
    let handler = |signal| unsafe {
        let mut action: sigaction = std::mem::zeroed();
        sigaction(signal, std::ptr::null(), &raw mut action);
        action.sa_sigaction
    };
    let before = Vec::from_iter((1..32).map(handler));
    let _machine = machine_with(Options::default(), 0);
    print!("{}", (1..32).map(handler).eq(before));
}

fn simulator_installs_no_signal_handler() {
    let output = Command::new(common::executable()).args(["guest", "compare_handlers"]).output();
    assert_eq!(output.unwrap().stdout, b"true");
}

fn call_raw(_: &[String]) {
    for number in [SYS_ptrace, SYS_io_uring_setup, SYS_unshare, 999, 0x4000_0027] {
        assert_eq!(unsafe { (syscall(number, 0, 0), *__errno_location()) }, (-1, ENOSYS));
    }
}

fn raw_calls_are_refused_and_named() {
    let mut machine = machine_with(Options::default(), 0);
    start(&mut machine, &["call_raw"]);
    let events = common::run_until(&mut machine, |_| false);
    let names = [
        "ptrace request 0",
        "io_uring_setup",
        "unshare",
        "system call 999",
        "system call 1073741863",
    ];
    assert_eq!(events[..5], names.map(|name| Event::Unsupported(name.to_owned())));
    assert_eq!(events.len(), 6, "{events:?}");
}

/// A real simulator, whose simulated processes sleep or spin. It prints its real children.
fn simulate(_: &[String]) {
    let mut machine = machine_with(Options::default(), 0);
    common::start(&mut machine, &["sh", "-c", "sleep 9999 & sleep 9999 & wait"]);
    common::run_until(&mut machine, |_| false);
    let stats = std::fs::read_dir("/proc").unwrap().flatten();
    let stats = stats.filter_map(|entry| std::fs::read_to_string(entry.path().join("stat")).ok());
    let me = std::process::id().to_string();
    let children =
        stats.filter(|stat| stat.rsplit_once(") ").unwrap().1.split(' ').nth(1) == Some(&me));
    println!(
        "{}",
        children
            .map(|stat| stat.split(' ').next().unwrap().to_owned())
            .collect::<Vec<_>>()
            .join(" ")
    );
    run(&mut machine, &["compute"]);
}

fn no_process_survives_the_simulator() {
    let mut simulator = Command::new(common::executable());
    let mut simulator =
        simulator.args(["guest", "simulate"]).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(simulator.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let is_alive = |pid: &&str| {
        std::fs::read_to_string(format!("/proc/{pid}/stat"))
            .is_ok_and(|stat| !stat.contains(") Z "))
    };
    assert!(line.split(' ').filter(is_alive).count() >= 4, "{line}");
    simulator.kill().and(simulator.wait()).unwrap();
    let killed = Instant::now();
    while line.split(' ').any(|pid| is_alive(&pid)) {
        assert!(killed.elapsed() < Duration::from_secs(60), "survivors among {line}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn grow(_: &[String]) {
    for _ in 0..4000 {
        std::hint::black_box(vec![1u8; 1 << 18].leak());
    }
}

fn compute(_: &[String]) {
    (0..u64::MAX).for_each(|round| _ = std::hint::black_box(round));
}

fn memory_and_computing_have_limits() {
    let (memory_limit, compute_limit) = (32 << 20, Duration::from_millis(200));
    let options = Options { memory_limit, compute_limit, ..Options::default() };
    let output = run(&mut machine_with(options.clone(), 0), &["grow"]);
    assert!(output.ends_with("more memory than the limit of 32 MiB\n"), "{output}");
    let output = run(&mut machine_with(options, 0), &["compute"]);
    assert!(output.ends_with("has computed for more than 200ms without a call\n"), "{output}");
}

/// The calls of the simulator and its stubs. Docker's default seccomp profile allows each of them.
const CALLS: &[c_long] = &[
    SYS_bind,
    SYS_brk,
    SYS_clock_gettime,
    SYS_clock_nanosleep,
    SYS_clone,
    SYS_close,
    SYS_close_range,
    SYS_execve,
    SYS_exit,
    SYS_exit_group,
    SYS_fallocate,
    SYS_fcntl,
    SYS_fstat,
    SYS_ftruncate,
    SYS_futex,
    SYS_getcpu,
    SYS_getdents64,
    SYS_getpgid,
    SYS_getpid,
    SYS_getppid,
    SYS_getrandom,
    SYS_gettid,
    SYS_kill,
    SYS_lseek,
    SYS_madvise,
    SYS_memfd_create,
    SYS_mmap,
    SYS_mprotect,
    SYS_mremap,
    SYS_munmap,
    SYS_newfstatat,
    SYS_openat,
    SYS_pipe2,
    SYS_prctl,
    SYS_pread64,
    SYS_prlimit64,
    SYS_pwrite64,
    SYS_read,
    SYS_recvfrom,
    SYS_rt_sigaction,
    SYS_rt_sigprocmask,
    SYS_rt_sigreturn,
    SYS_sched_getaffinity,
    SYS_sched_setaffinity,
    SYS_seccomp,
    SYS_setpgid,
    SYS_setrlimit,
    SYS_sigaltstack,
    SYS_socket,
    SYS_socketpair,
    SYS_statx,
    SYS_wait4,
    SYS_waitid,
    SYS_write,
];

/// A real simulator without privileges that may make only [`CALLS`], except for the one that is
/// named.
fn filtered(arguments: &[String]) {
    let step = |code: u32, jf, k| sock_filter { code: code as u16, jt: 0, jf, k };
    let answer = |number: c_long, action| {
        [step(BPF_JMP | BPF_JEQ, 1, number as u32), step(BPF_RET, 0, action)]
    };
    let allowed = CALLS
        .iter()
        .chain(crate::arch::OWN_CALLS)
        .filter(|number| !arguments.contains(&number.to_string()));
    let mut filter = vec![step(BPF_LD | BPF_ABS, 0, 0)];
    filter.extend(allowed.flat_map(|number| answer(*number, SECCOMP_RET_ALLOW)));
    filter.extend(answer(SYS_clone3, SECCOMP_RET_ERRNO | ENOSYS as u32));
    filter.push(step(BPF_RET, 0, SECCOMP_RET_ERRNO | EPERM as u32));
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    unsafe {
        if setuid(65534) == 0 {
            prctl(PR_SET_DUMPABLE, 1);
        }
        assert_eq!(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
        assert_eq!(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &raw const program), 0);
    }
    let host = match Host::new(Options::default()) {
        Ok(host) => host,
        Err(error) => return println!("{error}"),
    };
    let mut machine = host.machine(Config::new("one", [10, 0, 0, 1].into()), 0).unwrap();
    let job =
        common::start(&mut machine, &["sh", "-c", "read name; echo hello $name | tr a-z A-Z"]);
    common::run_until(&mut machine, |_| false);
    let mut snapshot = machine;
    for name in ["one\n", "two\n"] {
        let mut machine = snapshot.fork();
        machine.write_input(job, name.as_bytes());
        print!("{}", common::finish(&mut machine, job));
    }
}

fn output_under_filter(refused: c_long) -> String {
    let output = Command::new(common::executable())
        .args(["guest", "filtered", &refused.to_string()])
        .output();
    let output = output.unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn simulator_runs_under_the_filter_of_a_container() {
    assert_eq!(output_under_filter(-1), "HELLO ONE\nHELLO TWO\n");
}

fn kernel_without_seccomp_is_an_error() {
    let output = output_under_filter(SYS_seccomp);
    assert!(output.starts_with("this kernel cannot intercept system calls"), "{output}");
}
