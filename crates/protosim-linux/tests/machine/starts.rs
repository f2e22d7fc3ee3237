//! A program that resumes a saved start behaves like one that has executed it.

use std::collections::BTreeSet;
use std::ffi::CStr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use libc::*;
use protosim_kernel::{Clocks, Command, Machine, WarmStart};
use protosim_linux::Options;

use crate::common::{self, SECOND};
use crate::memo::processes;
use crate::{Guest, Test, named, run};

pub(crate) const TESTS: &[Test] = named![
    commands_share_their_linking_but_not_their_identity,
    warm_start_depends_only_on_its_number,
    each_contact_with_the_outside_ends_a_warm_start,
    saved_start_notices_a_changed_file,
];
pub(crate) const GUESTS: &[Guest] = named![identify, look_outside];

/// The last argument, as the earliest code of a program sees it.
static EARLY_ARGUMENT: OnceLock<&CStr> = OnceLock::new();

#[used]
#[unsafe(link_section = ".preinit_array")]
static CONSTRUCTOR: extern "C" fn(c_int, *const *const c_char) = {
    extern "C" fn constructor(count: c_int, arguments: *const *const c_char) {
        EARLY_ARGUMENT
            .get_or_init(|| unsafe { CStr::from_ptr(*arguments.add(count as usize - 1)) });
    }
    constructor
};

fn identify(_: &[String]) {
    // glibc encodes its own copy of the thread's ID in this clock.
    let mut clock = 0;
    unsafe { pthread_getcpuclockid(pthread_self(), &raw mut clock) };
    assert_eq!(!clock >> 3, unsafe { gettid() });
    let random = unsafe { (getauxval(AT_RANDOM) as *const u64).read_unaligned() };
    println!("{} {random}", EARLY_ARGUMENT.get().unwrap().to_str().unwrap());
}

/// Prints the time and other inputs before an action, and again after it.
fn look_outside(arguments: &[String]) {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    let print = || {
        let mut random = 0_u64;
        unsafe { getrandom((&raw mut random).cast(), 8, 0) };
        let modified = std::fs::metadata("/tmp").unwrap().modified().unwrap();
        let mut info = unsafe { std::mem::zeroed() };
        unsafe { sysinfo(&raw mut info) };
        let inputs = (random, std::process::id(), modified, info.uptime);
        println!("{} {inputs:?}", unsafe { time(std::ptr::null_mut()) } % 1000);
    };
    // The fixed schedule must not starve a thread.
    std::thread::spawn(|| HAS_RUN.store(true, Ordering::SeqCst));
    while !HAS_RUN.load(Ordering::SeqCst) {
        unsafe { umask(0) };
    }

    print();
    match &*arguments[0] {
        "connect" => drop(std::net::TcpStream::connect("127.0.0.1:1")),
        "listen" => drop(std::net::TcpListener::bind("127.0.0.1:0")),
        "poll" => _ = unsafe { poll(std::ptr::null_mut(), 0, 1) },
        "park" => std::thread::park_timeout(std::time::Duration::from_millis(1)),
        path => drop(std::fs::read(path).unwrap()),
    }
    print();
}

fn commands_share_their_linking_but_not_their_identity() {
    let words = ["a", "bb", "ccc", "dddd"];
    let [saved, executed] = [true, false].map(|saves_starts| {
        let mut machine = common::machine_with(Options { saves_starts, ..Options::default() }, 0);
        let before = processes();
        let lines = words.map(|word| run(&mut machine, &["identify", word]));
        // A fork collects the processes that have ended. A start is saved only if it has repeated.
        drop(machine.fork());
        assert_eq!(processes() - before, usize::from(saves_starts));
        (lines, machine.hash())
    });
    assert_eq!(saved, executed);

    let fields = saved.0.each_ref().map(|line| line.split_once(' ').unwrap());
    assert_eq!(fields.map(|(word, _)| word), words);
    assert_eq!(BTreeSet::from(fields.map(|(_, random)| random)).len(), words.len());
}

/// Runs a command that seems to start 10 s before the machine's first time, at second 990.
fn run_warm(machine: &mut Machine, number: u8, arguments: &[&str]) -> Vec<String> {
    let arguments = arguments.iter().map(|word| (*word).to_owned()).collect();
    let command = Command { arguments, directory: "/".to_owned(), ..Command::default() };
    let clocks = Clocks { monotonic: SECOND, realtime: 1_799_999_990 * SECOND };
    let job = machine.start_warm(&command, WarmStart { number, clocks }).unwrap();
    common::finish(machine, job).lines().map(str::to_owned).collect()
}

fn look(machine: &mut Machine, number: u8, action: &str) -> Vec<String> {
    run_warm(machine, number, &[&common::executable(), "guest", "look_outside", action])
}

fn warm_start_depends_only_on_its_number() {
    let [saved, executed] = [true, false].map(|saves_starts| {
        let mut snapshot = common::machine_with(Options { saves_starts, ..Options::default() }, 0);
        [0, 1, 2].map(|seed| {
            let mut machine = snapshot.fork();
            machine.reseed(seed);
            // Earlier commands shift the time, the process IDs and the inode numbers.
            for _ in 0..seed {
                let job = common::start(&mut machine, &["sh", "-c", ": >/tmp/$$; sleep 1"]);
                common::finish(&mut machine, job);
            }
            ([1, 2].map(|number| look(&mut machine, number, "connect")), machine.hash())
        })
    });
    assert_eq!(saved, executed);

    let [([first_life, second_life], _), _, ([with_other_seed, _], _)] = saved;
    let random = |line: &str| line.split(' ').nth(1).unwrap().to_owned();
    assert_ne!(random(&first_life[0]), random(&second_life[0]));
    assert_eq!(first_life[0], with_other_seed[0]);
    assert_ne!(random(&first_life[1]), random(&with_other_seed[1]));
}

fn each_contact_with_the_outside_ends_a_warm_start() {
    let mut machine = common::machine_with(Options::default(), 0);
    let job = common::start(&mut machine, &["touch", "/data/newer"]);
    common::finish(&mut machine, job);
    for (number, action) in (0..).zip(["connect", "listen", "poll", "park", "/data/newer"]) {
        let lines = look(&mut machine, number, action);
        assert!(lines[0].starts_with("990 ") && lines[1].starts_with("0 "), "{action}: {lines:?}");
    }
    assert!(look(&mut machine, 9, "/etc/hosts")[1].starts_with("990 "));
}

fn saved_start_notices_a_changed_file() {
    let mut snapshot = common::machine_with(Options::default(), 0);
    for contents in ["old", "old", "old", "new"] {
        let mut machine = snapshot.fork();
        // This file is older than the second start, so reading it does not end that.
        run_warm(&mut machine, 0, &["sh", "-c", &format!("echo {contents} >/data/file")]);
        let script =
            "for i in 1 2 3; do echo >/dev/null; done; read x </data/file; echo $x; sleep 1";
        assert_eq!(run_warm(&mut machine, 1, &["sh", "-c", script]), [contents]);
    }
}
