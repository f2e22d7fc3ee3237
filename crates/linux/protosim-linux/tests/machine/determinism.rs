//! A run is a function of its seed, from a snapshot too, and its failures explain themselves.
//!
//! `TESTS` drive simulated machines, and `GUESTS` are the programs that they start there, as this
//! same executable. A *cold* run is one that does not begin at a snapshot.

use std::collections::{BTreeSet, HashSet};
use std::hint::black_box;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, SystemTime};

use protosim_kernel::{Config, Event, Hold, Machine, Signal};
use protosim_linux::{Host, Options};

use crate::common::{self, SECOND, machine_with};
use crate::{Guest, Test, named, run, start};

pub(crate) const TESTS: &[Test] = named![
    event_loop_that_spins_backs_off,
    calibration_against_the_clock_takes_little_work,
    busy_loop_with_trivial_calls_takes_time,
    equal_seeds_give_equal_runs,
    trace_does_not_change_the_run,
    run_from_a_snapshot_equals_a_cold_one,
    forks_go_on_independently,
    counting_spin_loop_repeats_once_it_is_known,
    loop_with_a_spin_hint_needs_no_repeated_state,
    held_thread_is_overtaken,
    crash_has_a_backtrace,
];
pub(crate) const GUESTS: &[Guest] = named![
    ignores_an_event,
    works_until_told,
    calibrate,
    observe,
    serve,
    share,
    count_while_waiting,
    count_spin_hints,
    race,
    crash
];

/// Prints everything that differs between two real runs.
fn observe(_: &[String]) {
    let local = 0;
    println!("{:?} {:?} {}", SystemTime::now(), std::time::Instant::now(), std::process::id());
    println!("{:p} {:p} {:p}", &raw const local, Box::new(0), observe as fn(&[String]));
    println!("{:?}", (0..9).collect::<HashSet<_>>());
    println!("{}", crate::arch::cycles());
    println!("{:?}", unsafe { *(libc::getauxval(libc::AT_RANDOM) as *const [u8; 16]) });
    for file in
        ["/proc/self/stat", "/proc/self/maps", "/proc/uptime", "/proc/sys/kernel/random/uuid"]
    {
        println!("{:?}", std::fs::read_to_string(file));
    }
    std::thread::scope(|scope| {
        for thread in 0..3 {
            scope.spawn(move || (0..5).for_each(|round| println!("thread {thread} round {round}")));
        }
    });
}

fn observed(seed: u64, is_traced: bool) -> (String, u64) {
    let mut machine = machine_with(Options::default(), seed);
    machine.trace(is_traced);
    (run(&mut machine, &["observe"]), machine.hash())
}

fn equal_seeds_give_equal_runs() {
    let runs: Vec<_> = (0..6).map(|seed| observed(seed, false)).collect();
    assert_eq!(runs, (0..6).map(|seed| observed(seed, false)).collect::<Vec<_>>());
    let threads =
        |text: &str| text.lines().filter(|line| line.starts_with("thread")).collect::<String>();
    let orders: BTreeSet<_> = runs.iter().map(|(text, _)| threads(text)).collect();
    assert!(orders.len() > 2, "the seed decides the order of threads: {orders:#?}");
}

fn trace_does_not_change_the_run() {
    assert_eq!(observed(1, true), observed(1, false));
    let mut machine = machine_with(Options::default(), 1);
    machine.trace(true);
    common::start(&mut machine, &["sh", "-c", "echo hello > note"]);
    let events = format!("{:#?}", common::run_until(&mut machine, |_| false));
    assert!(events.contains(r#"write(1, \"hello\\n\", 6) = 6"#), "{events}");
    assert!(events.contains(r#"openat(-100, \"note\", "#), "{events}");
}

/// Keeps state in private memory, shared memory, a file and a child, and changes it for each line.
fn serve(_: &[String]) {
    let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
    let shared =
        unsafe { libc::mmap(std::ptr::null_mut(), 8192, 3, flags, -1, 0) }.cast::<[u64; 1024]>();
    let shared = unsafe { &mut *shared };
    shared[0] = 100;
    if unsafe { libc::fork() } == 0 {
        loop {
            std::thread::sleep(Duration::from_millis(100));
            unsafe { std::ptr::write_volatile(&raw mut shared[0], shared[0] + 1) };
        }
    }
    std::thread::sleep(Duration::from_millis(20));
    println!("ready");
    for (private, _) in std::io::stdin().lines().enumerate() {
        std::thread::sleep(Duration::from_millis(250));
        let file = std::fs::read_to_string("file").unwrap_or_default();
        std::fs::write("file", format!("{file}x")).unwrap();
        shared[1000] += 1;
        println!("{private} {} {} {file:?}", black_box(&shared)[0], shared[1000]);
        observe(&[]);
    }
}

fn run_from_a_snapshot_equals_a_cold_one() {
    let boot = || {
        let mut machine = machine_with(Options::default(), 0);
        let job = start(&mut machine, &["serve"]);
        common::run_until(&mut machine, |event| matches!(event, Event::Line { .. }));
        (machine, job)
    };
    let (machine, job) = boot();
    let finish = |mut machine: Machine, seed| {
        machine.reseed(seed);
        machine.write_input(job, b"\n\n");
        machine.close_input(job);
        (common::finish(&mut machine, job), machine.hash())
    };
    let mut snapshot = machine;
    for seed in [1, 2, 1] {
        let resumed = finish(snapshot.fork(), seed);
        assert!(resumed.0.contains("1 105 2 \"x\""), "{}", resumed.0);
        assert_eq!(resumed, finish(boot().0, seed));
    }
}

/// Two processes with two threads each count in every kind of memory.
fn share(_: &[String]) {
    std::fs::write("file", [0; 4096]).unwrap();
    let file = std::fs::File::options().read(true).write(true).open("file").unwrap();
    let (shared, private, zeros) = (libc::MAP_SHARED, libc::MAP_PRIVATE, libc::MAP_ANONYMOUS);
    let counters =
        [shared, shared | zeros, private, private | zeros, private].map(|flags| unsafe {
            &*libc::mmap(std::ptr::null_mut(), 4096, 3, flags, file.as_raw_fd(), 0)
                .cast::<AtomicU64>()
        });
    unsafe { libc::fork() };
    let count = || {
        for _ in 0..10 {
            std::thread::sleep(Duration::from_millis(1));
            // The last mapping is only read, so it follows the file.
            counters[..4].iter().for_each(|counter| _ = counter.fetch_add(1, SeqCst));
            println!("{counters:?} {}", std::fs::read("file").unwrap()[0]);
        }
    };
    std::thread::scope(|scope| (scope.spawn(count), count()).1);
}

fn forks_go_on_independently() {
    let boot = || {
        let mut machine = machine_with(Options::default(), 7);
        start(&mut machine, &["share"]);
        (machine, Vec::new())
    };
    let (mut straight, _) = boot();
    let expected = (common::run_until(&mut straight, |_| false), straight.hash());
    assert!(format!("{expected:?}").contains("[40, 40, 2"), "{expected:?}");
    let (mut live, mut ended) = (vec![boot()], 0);
    for turn in 0.. {
        let index = turn * turn / 7 % live.len();
        let (machine, events) = &mut live[index];
        events.extend(machine.run());
        if !common::advance(machine) {
            assert_eq!((events.clone(), machine.hash()), expected);
            live.remove(index);
            ended += 1;
        } else if turn % 5 == 0 && turn < 200 {
            let copy = (machine.fork().fork(), events.clone());
            live.push(copy);
            live.drain(..usize::from(live.len() > 4));
        }
        if live.is_empty() {
            return assert!(ended >= 4);
        }
    }
}

fn count_while_waiting(_: &[String]) {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    static ROUNDS: AtomicU64 = AtomicU64::new(0);
    std::thread::spawn(|| {
        std::thread::sleep(Duration::from_millis(20));
        IS_DONE.store(true, SeqCst);
    });
    crate::arch::count_until(ROUNDS.as_ptr(), IS_DONE.as_ptr());
    println!("{ROUNDS:?}");
}

fn counting_spin_loop_repeats_once_it_is_known() {
    assert_exact_once_known("count_while_waiting");
}

/// Waits as the channels of the standard library do.
fn count_spin_hints(_: &[String]) {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    std::thread::spawn(|| {
        std::thread::sleep(Duration::from_millis(20));
        IS_DONE.store(true, SeqCst);
    });
    let mut rounds = 0_u64;
    while !IS_DONE.load(SeqCst) {
        std::hint::spin_loop();
        rounds += 1;
    }
    println!("{rounds}");
}

fn loop_with_a_spin_hint_needs_no_repeated_state() {
    assert_exact_once_known("count_spin_hints");
}

/// The program must print the number of rounds of its spin loop.
fn assert_exact_once_known(program: &str) {
    let compute_limit = Duration::from_secs(3);
    let host = Host::new(Options { compute_limit, ..Options::default() }).unwrap();
    let rounds = |host: &Host| {
        let config = Config {
            visible: vec![common::directory()],
            ..Config::new("one", [10, 0, 0, 1].into())
        };
        run(&mut host.machine(config, 1).unwrap(), &[program]).trim().parse::<u64>().unwrap()
    };
    let by_timer = rounds(&host);
    let [known] = host.spin_loops().try_into().expect("one loop is found");
    let exact = rounds(&host);
    assert!(exact < by_timer);
    let other = Host::new(Options::default()).unwrap();
    other.add_spin_loop(known);
    assert_eq!([rounds(&host), rounds(&other)], [exact; 2]);
}

fn race(_: &[String]) {
    let late = std::thread::spawn(|| {
        std::thread::sleep(Duration::from_secs(2));
        unsafe { libc::write(1, c"late\n".as_ptr().cast(), 5) };
    });
    std::thread::sleep(Duration::from_secs(1));
    println!("first");
    println!("second");
    late.join().unwrap();
}

fn held_thread_is_overtaken() {
    let mut outputs = (0..60).map(|after| {
        let mut machine = machine_with(Options::default(), 0);
        machine.hold(Hold { after, span: 5 * SECOND });
        run(&mut machine, &["race"])
    });
    assert!(outputs.any(|output| output == "first\nlate\nsecond\n"));
    assert_eq!(run(&mut machine_with(Options::default(), 0), &["race"]), "first\nsecond\nlate\n");
}

#[inline(never)]
fn give_up() {
    if black_box(true) {
        unsafe { libc::abort() };
    }
}

fn crash(_: &[String]) {
    give_up();
    println!("unreachable");
}

fn crash_has_a_backtrace() {
    let mut machine = machine_with(Options::default(), 0);
    start(&mut machine, &["crash"]);
    let events = common::run_until(&mut machine, |_| false);
    let Some(Event::Crashed { signal, backtrace, .. }) = events.first() else {
        panic!("{events:?}")
    };
    assert_eq!(*signal, Signal(6));
    let place = |name| backtrace.iter().position(|frame| frame.contains(name));
    let frames = ["abort", "determinism::give_up", "machine::main"].map(place);
    assert!(frames.is_sorted() && frames[0].is_some(), "{backtrace:#?}");
}

fn ignores_an_event(_: &[String]) {
    let mut output = libc::pollfd { fd: 1, events: libc::POLLOUT, revents: 0 };
    let socket = std::os::unix::net::UnixDatagram::unbound().unwrap();
    let (began, mut rounds) = (std::time::Instant::now(), 0);
    while began.elapsed() < Duration::from_millis(100) {
        rounds += unsafe { libc::poll(&raw mut output, 1, -1) };
        // These calls only ask, so they are no progress either.
        socket.take_error().unwrap();
        unsafe { libc::times(std::ptr::null_mut()) };
    }
    println!("{rounds}");
}

fn works_until_told(_: &[String]) {
    let timer = std::thread::spawn(|| std::thread::sleep(Duration::from_millis(100)));
    let rounds = std::iter::repeat_with(std::process::id).take_while(|_| !timer.is_finished());
    println!("{}", rounds.count());
}

fn busy_loop_with_trivial_calls_takes_time() {
    let rounds = run(&mut machine_with(Options::default(), 1), &["works_until_told"]);
    assert!((1_000..5_000).contains(&rounds.trim().parse::<u32>().unwrap()), "{rounds}");
}

fn event_loop_that_spins_backs_off() {
    let rounds: u32 = run(&mut machine_with(Options::default(), 1), &["ignores_an_event"])
        .trim()
        .parse()
        .unwrap();
    assert!((5..200).contains(&rounds), "{rounds}");
}

/// Extrapolates the rounds of a loop that fill a period, as runtimes do for their spin locks.
#[expect(clippy::float_arithmetic, reason = "a guest is an ordinary program")]
fn calibrate(_: &[String]) {
    let (began, period, mut rounds) = (std::time::Instant::now(), Duration::from_micros(4), 1.0);
    while let Some(elapsed) = Some(began.elapsed()).filter(|it| *it < period) {
        rounds *= period.div_duration_f64(elapsed);
    }
    // Others double their work until one measurement is long enough.
    while std::time::Instant::now().elapsed() <= Duration::from_micros(1) {
        rounds *= 2.0;
    }
    println!("{rounds}");
}

fn calibration_against_the_clock_takes_little_work() {
    let rounds = run(&mut machine_with(Options::default(), 1), &["calibrate"]);
    assert!(rounds.trim().parse::<f64>().unwrap() < 100.0, "{rounds}");
}
