//! A program that resumes a saved start behaves like one that has executed it.

use std::collections::BTreeSet;
use std::ffi::CStr;
use std::sync::OnceLock;

use libc::*;
use protosim_linux::Options;

use crate::common;
use crate::memo::processes;
use crate::{Guest, Test, named, run};

pub(crate) const TESTS: &[Test] = named![commands_share_their_linking_but_not_their_identity];
pub(crate) const GUESTS: &[Guest] = named![identify];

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
