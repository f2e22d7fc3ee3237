//! A run does not pay for threads and pages that it does not touch, and misses no write.
//!
//! `TESTS` drive simulated machines, and `GUESTS` are the programs that they start there.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::AsRawFd as _;

use libc::{MAP_SHARED, PROT_EXEC, PROT_READ, PROT_WRITE};
use protosim_kernel::{Job, Machine};
use protosim_linux::Options;

use crate::common::{self, machine_with};
use crate::{Guest, Test, named, run, start};

pub(crate) const TESTS: &[Test] = named![
    blocked_readers_take_no_part_in_scheduling,
    each_kind_of_write_to_a_mapping_is_synced_and_stays_in_its_fork,
    untouched_pages_are_neither_compared_nor_restored,
];
pub(crate) const GUESTS: &[Guest] = named![race_beside_readers, store];

/// Two threads print while others wait for pipes that stay empty.
fn race_beside_readers(arguments: &[String]) {
    for _ in 0..arguments[0].parse().unwrap() {
        std::thread::spawn(|| std::io::pipe().unwrap().0.read(&mut [0]));
    }
    // The race begins at the same time, however long the start has taken.
    let begin = libc::timespec { tv_sec: 101, tv_nsec: 0 };
    let print = |letter: &str| unsafe {
        let left = std::ptr::null_mut();
        libc::clock_nanosleep(libc::CLOCK_MONOTONIC, libc::TIMER_ABSTIME, &begin, left);
        for _ in 0..200 {
            libc::write(1, letter.as_ptr().cast(), 1);
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| print("a"));
        print("b");
    });
}

fn blocked_readers_take_no_part_in_scheduling() {
    let order =
        |readers| run(&mut machine_with(Options::default(), 1), &["race_beside_readers", readers]);
    let alone = order("0");
    assert!(alone.contains("ab") && alone.contains("ba"), "{alone}");
    assert_eq!(order("20"), alone);
}

const SIZE: usize = 4 << 20;
const STRIDE: usize = SIZE / 8;

/// Maps a file of dots. Stores each byte of its input there in seven ways, and syncs.
fn store(_: &[String]) {
    const WRITABLE: i32 = PROT_READ | PROT_WRITE;

    let mut file = File::create_new("file").unwrap();
    file.write_all(&vec![b'.'; SIZE]).unwrap();
    let map = |index: usize, size, protection| unsafe {
        let offset = (index * STRIDE) as i64;
        let any = std::ptr::null_mut();
        libc::mmap(any, size, protection, MAP_SHARED, file.as_raw_fd(), offset).cast::<u8>()
    };
    let whole = map(0, SIZE, WRITABLE);
    let code = map(6, 4096, WRITABLE | PROT_EXEC);
    unsafe {
        libc::sync();
        // The kernel's write is the first way.
        while libc::read(0, whole.cast(), 1) == 1 {
            let byte = *whole;
            *whole.add(STRIDE) = byte;
            if libc::fork() == 0 {
                *whole.add(2 * STRIDE) = byte;
                libc::_exit(0);
            }
            libc::wait(std::ptr::null_mut());

            let late = map(3, STRIDE, PROT_READ);
            libc::mprotect(late.cast(), STRIDE, WRITABLE);
            *late = byte;
            let moved = libc::mremap(late.cast(), STRIDE, 2 * STRIDE, libc::MREMAP_MAYMOVE);
            *moved.cast::<u8>().add(STRIDE) = byte;
            libc::munmap(moved, 2 * STRIDE);

            // One instruction writes to two chunks.
            whole.add(5 * STRIDE - 1).cast::<[u8; 2]>().write_volatile([byte; 2]);
            *code = byte;
            file.sync_all().unwrap();
        }
    }
}

fn boot() -> (Machine, Job) {
    let mut machine = machine_with(Options::default(), 0);
    let job = start(&mut machine, &["store"]);
    feed(&mut machine, job, b"a");
    (machine, job)
}

/// Runs for less time than the periodic write-back takes.
fn feed(machine: &mut Machine, job: Job, input: &[u8]) {
    machine.write_input(job, input);
    let end = machine.clocks().monotonic + common::SECOND;
    while machine.deadline().is_some_and(|next| next < end) {
        common::advance(machine);
        machine.run();
    }
}

/// The bytes of the file other than dots.
fn stored(machine: &mut Machine) -> String {
    let job = common::start(machine, &["sh", "-c", "tr -d . <file"]);
    common::finish(machine, job)
}

fn each_kind_of_write_to_a_mapping_is_synced_and_stays_in_its_fork() {
    let (mut original, job) = boot();
    let mut fork = original.fork();
    feed(&mut fork, job, b"bc");
    feed(&mut original.fork(), job, b"d");
    assert_eq!(stored(&mut original), "aaaaaaaa\n");
    assert_eq!(stored(&mut fork), "cccccccc\n");

    feed(&mut fork, job, b"ef");
    assert!(fork.lose_power(0).is_empty());
    assert_eq!(stored(&mut fork), "ffffffff\n");
}

/// The bytes that this thread has read and written.
fn transferred() -> usize {
    let counters = std::fs::read_to_string("/proc/thread-self/io")
        .expect("this test needs a kernel with CONFIG_TASK_IO_ACCOUNTING");
    let count = |line: &str| line.split_once(' ').unwrap().1.parse::<usize>().unwrap();
    counters.lines().take(2).map(count).sum()
}

fn untouched_pages_are_neither_compared_nor_restored() {
    let (mut snapshot, job) = boot();
    feed(&mut snapshot.fork(), job, b"b");
    let before = transferred();
    feed(&mut snapshot.fork(), job, b"c");
    let bytes = transferred() - before;
    assert!(bytes < SIZE / 2, "{bytes} bytes");
}
