//! What a host remembers saves real work, and changes no run.
//!
//! The simulator can skip executing a program whose inputs it has seen before: in another copy of
//! the machine, or in a boot that it has cached in a file. These tests check that it does so, and
//! that it notices a changed input.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::Duration;

use libc::*;
use protosim_kernel::{Config, Event, Job, Machine};
use protosim_linux::{BootCache, Host, Options};

use crate::{Guest, Test, common, named, start};

pub(crate) const TESTS: &[Test] = named![
    forks_execute_only_what_is_new,
    cached_boot_executes_nothing_and_goes_on_alike,
    cached_boot_notices_each_change,
    cached_boot_is_private_in_a_public_directory,
];
pub(crate) const GUESTS: &[Guest] = named![accumulate];

/// Keeps a sum in each kind of memory, in a parent and its child, and prints them for each line.
fn accumulate(arguments: &[String]) {
    let file = std::fs::File::open(format!("{}/mapped", arguments[0])).unwrap();
    let map = |flags| unsafe { mmap(std::ptr::null_mut(), 4096, 3, flags, file.as_raw_fd(), 0) };
    let pages = [MAP_PRIVATE, MAP_PRIVATE | MAP_ANONYMOUS, MAP_SHARED | MAP_ANONYMOUS].map(map);
    let first = std::fs::read_to_string(format!("{}/read", arguments[0]));
    for line in std::iter::once(first).chain(std::io::stdin().lines()) {
        // This takes long enough for a checkpoint.
        let work = (0..2_000_000u64).fold(0, |sum, step| std::hint::black_box(sum ^ step));
        let number = line.unwrap().parse::<u8>().unwrap() + work as u8;
        let add = |page: *mut c_void| unsafe {
            mprotect(page, 4096, PROT_READ | PROT_WRITE);
            let sum = page.cast::<u8>().read() + number;
            page.cast::<u8>().write(sum);
            mprotect(page, 4096, PROT_NONE);
            sum
        };
        if unsafe { fork() } == 0 {
            unsafe { _exit(pages.map(add)[0].into()) };
        }
        unsafe { wait(std::ptr::null_mut()) };
        println!("{:?}", pages.map(add));
    }
}

/// The number of real processes of this thread's machines, with those that have just ended.
pub(crate) fn processes() -> usize {
    std::fs::read_to_string("/proc/thread-self/children").unwrap().split_whitespace().count()
}

fn answer(machine: &mut Machine, job: Job, input: &str) -> (String, u64) {
    machine.write_input(job, input.as_bytes());
    let lines = common::run_until(machine, |_| false).into_iter().map(|event| match event {
        Event::Line { text, .. } => text,
        other => panic!("{other:?}"),
    });
    (lines.collect(), machine.hash())
}

fn project() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("mapped"), [10]).unwrap();
    std::fs::write(directory.path().join("read"), "1").unwrap();
    directory
}

/// Boots a machine through the cache, and also returns whether the boot has really executed
/// anything.
fn boot(directory: &Path) -> (Host, Machine, Job, bool) {
    let path = directory.to_str().unwrap();
    let boot_cache = Some(BootCache { directory: directory.join("cache"), slow: Duration::ZERO });
    let host =
        Host::new(Options { boot_cache, shared: vec![path.into()], ..Options::default() }).unwrap();
    let visible = vec![common::directory(), path.to_owned()];
    let (machine, job, has_executed) = host.cached("name", || {
        let mut machine = host
            .machine(
                Config { visible: visible.clone(), ..Config::new("one", [10, 0, 0, 1].into()) },
                0,
            )
            .unwrap();
        let (before, job) = (processes(), start(&mut machine, &["accumulate", path]));
        common::run_until(&mut machine, |_| false);
        let has_executed = processes() > before;
        (machine.fork(), job, has_executed)
    });
    (host, machine, job, has_executed)
}

fn forks_execute_only_what_is_new() {
    let directory = project();
    let (host, mut snapshot, job, _) = boot(directory.path());
    let mut run = |inputs: &str| {
        let (mut fork, before) = (snapshot.fork(), processes());
        let answers =
            Vec::from_iter(inputs.chars().map(|it| answer(&mut fork, job, &format!("{it}\n"))));
        (answers, processes() > before)
    };
    let all = ["123", "124", "125", "153", "1234"];
    let expected = all.map(&mut run);
    host.memoize(true);
    assert_eq!(all.map(&mut run), expected);
    assert_eq!(all.map(&mut run), expected.map(|(answers, _)| (answers, false)));
    host.memoize(false);
    assert!(run("123").1);
}

fn cached_boot_executes_nothing_and_goes_on_alike() {
    let directory = project();
    let [first, second] = [true, false].map(|is_real| {
        let (host, mut machine, job, has_executed) = boot(directory.path());
        assert_eq!(has_executed, is_real);
        (answer(&mut machine, job, "2\n"), host.programs())
    });
    assert_eq!(first.0.0, "[13, 3, 6]");
    assert_eq!(first, second);
}

fn cached_boot_notices_each_change() {
    let directory = project();
    let path = directory.path();
    let expect = |sums: &str| {
        for is_real in [true, false] {
            let (_, mut machine, job, has_executed) = boot(path);
            assert_eq!((&*answer(&mut machine, job, "2\n").0, has_executed), (sums, is_real));
        }
    };
    expect("[13, 3, 6]");
    std::fs::write(path.join("mapped"), [20]).unwrap();
    expect("[23, 3, 6]");
    std::fs::write(path.join("read"), "5").unwrap();
    expect("[27, 7, 14]");
    let archive = path.join("cache").read_dir().unwrap().next().unwrap().unwrap().path();
    let open = || std::fs::File::options().write(true).open(&archive).unwrap();
    let middle = archive.metadata().unwrap().len() / 2;
    open().write_all_at(b"damage", middle).unwrap();
    expect("[27, 7, 14]");
    open().set_len(middle).unwrap();
    expect("[27, 7, 14]");
    // Only the first write to a page sets the times of its file.
    let file = std::fs::File::options().read(true).write(true).open(path.join("mapped")).unwrap();
    let mut page = unsafe { memmap2::MmapMut::map_mut(&file) }.unwrap();
    for byte in [30, 40] {
        page[0] = byte;
        expect(&format!("[{}, 7, 14]", byte + 7));
    }
}

fn cached_boot_is_private_in_a_public_directory() {
    let directory = project();
    let cache = directory.path().join("cache");
    std::fs::create_dir(&cache).unwrap();

    boot(directory.path());

    let archive = cache.read_dir().unwrap().next().unwrap().unwrap();
    assert_eq!(archive.metadata().unwrap().permissions().mode() & 0o777, 0o600);
}
