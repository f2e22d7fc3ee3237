//! Probes of signals and timers.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::ptr::null_mut;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

use libc::*;

use crate::arch;
use crate::processes::{child, outcome, status};

probes!(
    handler_gets_the_sender,
    blocked_signals_merge_and_real_time_ones_queue,
    handler_blocks_its_own_signal,
    read_is_interrupted_or_restarted,
    sleep_reports_the_time_left,
    sigsuspend_restores_the_mask,
    ppoll_lets_a_signal_through,
    signalfd_reads_blocked_signals,
    fault_runs_on_the_alternate_stack,
    faults_end_a_process,
    handler_keeps_vector_registers,
    kill_and_stop_cannot_be_caught,
    alarm_returns_the_time_left,
    posix_timer_repeats,
    clocks_agree,
    main_thread_handles_a_signal_unless_it_blocks_it,
    invalid_targets_and_full_queues,
);

static CALLS: AtomicI32 = AtomicI32::new(0);

extern "C" fn count(_: c_int, _: *mut siginfo_t, _: *mut c_void) {
    CALLS.fetch_add(1, SeqCst);
}

fn handle(
    signal: c_int,
    flags: c_int,
    handler: extern "C" fn(c_int, *mut siginfo_t, *mut c_void),
) -> c_int {
    let mut action: sigaction = unsafe { std::mem::zeroed() };
    (action.sa_sigaction, action.sa_flags) = (handler as *const () as usize, flags | SA_SIGINFO);
    unsafe { sigaction(signal, &raw const action, null_mut()) }
}

fn set_of(signals: &[c_int]) -> sigset_t {
    let mut set = unsafe { std::mem::zeroed() };
    signals.iter().for_each(|signal| _ = unsafe { sigaddset(&raw mut set, *signal) });
    set
}

fn mask(how: c_int, signals: &[c_int]) {
    unsafe { sigprocmask(how, &set_of(signals), null_mut()) };
}

fn is_blocked(signal: c_int) -> c_int {
    let mut set = set_of(&[]);
    unsafe {
        sigprocmask(SIG_BLOCK, null_mut(), &raw mut set) + sigismember(&raw const set, signal)
    }
}

/// Repeats `SIGALRM`, so that one arrives during the next call however slow the host is.
fn tick_every(tv_usec: i64) {
    let span = timeval { tv_sec: 0, tv_usec };
    unsafe { setitimer(ITIMER_REAL, &itimerval { it_interval: span, it_value: span }, null_mut()) };
}

fn handler_gets_the_sender() {
    extern "C" fn show(signal: c_int, info: *mut siginfo_t, _: *mut c_void) {
        unsafe { println!("{signal} {} {}", (*info).si_code, (*info).si_pid() == getpid()) };
    }
    handle(SIGUSR1, 0, show);
    unsafe { kill(getpid(), SIGUSR1) };
    unsafe { raise(SIGUSR1) };
    unsafe { sigqueue(getpid(), SIGUSR1, sigval { sival_ptr: null_mut() }) };
}

fn blocked_signals_merge_and_real_time_ones_queue() {
    for signal in [SIGUSR1, SIGRTMIN()] {
        handle(signal, 0, count);
        mask(SIG_BLOCK, &[signal]);
        (0..3).for_each(|_| _ = unsafe { kill(getpid(), signal) });
        let mut pending = set_of(&[]);
        unsafe { sigpending(&raw mut pending) };
        println!("{} {}", CALLS.load(SeqCst), unsafe { sigismember(&raw const pending, signal) });
        mask(SIG_UNBLOCK, &[signal]);
        println!("{}", CALLS.swap(0, SeqCst));
    }
}

fn handler_blocks_its_own_signal() {
    extern "C" fn show(signal: c_int, _: *mut siginfo_t, _: *mut c_void) {
        println!("{}", is_blocked(signal));
    }
    for flags in [0, SA_NODEFER, SA_RESETHAND] {
        handle(SIGUSR1, flags, show);
        unsafe { raise(SIGUSR1) };
        println!("{} {}", is_blocked(SIGUSR1), unsafe { signal(SIGUSR1, SIG_DFL) } == SIG_DFL);
    }
}

fn read_is_interrupted_or_restarted() {
    static WRITER: AtomicI32 = AtomicI32::new(0);
    extern "C" fn feed_late(_: c_int, _: *mut siginfo_t, _: *mut c_void) {
        if CALLS.fetch_add(1, SeqCst) == 3 {
            unsafe { write(WRITER.load(SeqCst), c"x".as_ptr().cast(), 1) };
        }
    }
    let mut ends = [0; 2];
    unsafe { pipe(ends.as_mut_ptr()) };
    WRITER.store(ends[1], SeqCst);
    let mut byte = [0u8];
    handle(SIGALRM, SA_RESTART, feed_late);
    tick_every(2000);
    println!("{}", outcome(unsafe { read(ends[0], byte.as_mut_ptr().cast(), 1) }));
    handle(SIGALRM, 0, count);
    println!("{}", outcome(unsafe { read(ends[0], byte.as_mut_ptr().cast(), 1) }));
}

fn sleep_reports_the_time_left() {
    handle(SIGALRM, SA_RESTART, count);
    tick_every(2000);
    let (long, mut left) =
        (timespec { tv_sec: 100, tv_nsec: 0 }, timespec { tv_sec: 0, tv_nsec: 0 });
    println!(
        "{} {}",
        outcome(unsafe { nanosleep(&long, &raw mut left) }),
        (50..=100).contains(&left.tv_sec)
    );
    println!("{}", outcome(unsafe { nanosleep(&timespec { tv_sec: 0, tv_nsec: -1 }, null_mut()) }));
}

fn sigsuspend_restores_the_mask() {
    handle(SIGUSR1, 0, count);
    mask(SIG_BLOCK, &[SIGUSR1]);
    unsafe { raise(SIGUSR1) };
    println!(
        "{} {} {}",
        outcome(unsafe { sigsuspend(&set_of(&[])) }),
        CALLS.load(SeqCst),
        is_blocked(SIGUSR1)
    );
}

fn ppoll_lets_a_signal_through() {
    handle(SIGUSR1, SA_RESTART, count);
    mask(SIG_BLOCK, &[SIGUSR1]);
    unsafe { raise(SIGUSR1) };
    let mut writable = pollfd { fd: 1, events: POLLOUT, revents: 0 };
    for descriptors in [1, 0] {
        let result =
            outcome(unsafe { ppoll(&raw mut writable, descriptors, null_mut(), &set_of(&[])) });
        println!("{result} {} {}", CALLS.load(SeqCst), is_blocked(SIGUSR1));
    }
}

fn signalfd_reads_blocked_signals() {
    mask(SIG_BLOCK, &[SIGCHLD, SIGURG]);
    unsafe {
        let descriptor = signalfd(-1, &set_of(&[SIGCHLD]), 0);
        let pid = child(|| _exit(4));
        let mut info: signalfd_siginfo = std::mem::zeroed();
        println!("{}", read(descriptor, (&raw mut info).cast(), 128));
        println!(
            "{} {} {} {}",
            info.ssi_signo,
            info.ssi_code,
            info.ssi_status,
            info.ssi_pid == pid as u32
        );
        raise(SIGURG);
        let zero = timespec { tv_sec: 0, tv_nsec: 0 };
        (0..2).for_each(|_| {
            println!("{}", outcome(sigtimedwait(&set_of(&[SIGURG]), null_mut(), &zero)))
        });
    }
}

/// The JVM and Go turn faults into exceptions this way.
fn fault_runs_on_the_alternate_stack() {
    static STACK: AtomicUsize = AtomicUsize::new(0);
    extern "C" fn repair(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
        let is_on_stack = (&raw const signal as usize).wrapping_sub(STACK.load(SeqCst)) < 1 << 16;
        unsafe {
            let (address, exception) = ((*info).si_addr(), arch::exception(context.cast()));
            println!(
                "{signal} {} {} {exception} {is_on_stack}",
                (*info).si_code,
                address as usize % 4096
            );
            mprotect(address.map_addr(|address| address & !4095), 4096, PROT_READ | PROT_WRITE);
        }
    }
    let stack = vec![0u8; 1 << 16].leak();
    STACK.store(stack.as_ptr() as usize, SeqCst);
    handle(SIGSEGV, SA_ONSTACK, repair);
    unsafe {
        sigaltstack(
            &stack_t { ss_sp: stack.as_mut_ptr().cast(), ss_flags: 0, ss_size: stack.len() },
            null_mut(),
        );
        let byte = mmap(null_mut(), 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
            .cast::<u8>()
            .add(9);
        byte.write_volatile(5);
        println!("{}", byte.read_volatile());
    }
}

fn faults_end_a_process() {
    unsafe {
        setrlimit(RLIMIT_CORE, &rlimit { rlim_cur: 0, rlim_max: 0 });
        signal(SIGILL, SIG_IGN);
        println!("{}", status(child(arch::undefined_instruction), 0));
        println!("{}", status(child(arch::breakpoint), 0));
        println!("{}", status(child(|| abort()), 0));
    }
}

fn handler_keeps_vector_registers() {
    extern "C" fn clobber(_: c_int, _: *mut siginfo_t, _: *mut c_void) {
        arch::clobber_vector();
    }
    handle(SIGUSR1, 0, clobber);
    println!("{}", arch::keep_across_call(1.25, SYS_kill, [unsafe { getpid() }, SIGUSR1]));
}

fn kill_and_stop_cannot_be_caught() {
    println!("{} {}", outcome(handle(SIGKILL, 0, count)), outcome(handle(SIGSTOP, 0, count)));
    mask(SIG_BLOCK, &[SIGKILL]);
    println!("{} {}", is_blocked(SIGKILL), outcome(unsafe { kill(getpid(), 65) }));
}

fn alarm_returns_the_time_left() {
    unsafe { println!("{} {} {}", alarm(1000), (990..=1000).contains(&alarm(0)), alarm(0)) };
    let pid = child(|| unsafe {
        tick_every(1000);
        pause();
    });
    println!("{}", status(pid, 0));
}

fn posix_timer_repeats() {
    mask(SIG_BLOCK, &[SIGUSR2]);
    unsafe {
        let (mut event, mut timer): (sigevent, timer_t) = std::mem::zeroed();
        (event.sigev_notify, event.sigev_signo) = (SIGEV_SIGNAL, SIGUSR2);
        event.sigev_value.sival_ptr = std::ptr::without_provenance_mut(42);
        timer_create(CLOCK_MONOTONIC, &raw mut event, &raw mut timer);
        let span = timespec { tv_sec: 0, tv_nsec: 1_000_000 };
        timer_settime(timer, 0, &itimerspec { it_interval: span, it_value: span }, null_mut());
        for _ in 0..2 {
            let mut info: siginfo_t = std::mem::zeroed();
            let signal = sigwaitinfo(&set_of(&[SIGUSR2]), &raw mut info);
            println!("{signal} {} {:?}", info.si_code, info.si_value().sival_ptr);
        }
        println!("{} {}", timer_delete(timer), outcome(timer_delete(timer)));
    }
}

/// The vDSO, the call and the CPU's counter are three ways to one time.
fn clocks_agree() {
    let read = |is_call| {
        let mut now = timespec { tv_sec: 0, tv_nsec: 0 };
        match is_call {
            true => _ = unsafe { syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &raw mut now) },
            false => _ = unsafe { clock_gettime(CLOCK_MONOTONIC, &raw mut now) },
        }
        (now.tv_sec, now.tv_nsec)
    };
    println!("{}", [false, true, false, true].map(read).is_sorted());
    let (start, cycles) = (Instant::now(), arch::cycles());
    while start.elapsed() < Duration::from_millis(5) {}
    std::thread::sleep(Duration::from_millis(5));
    println!("{}", start.elapsed() >= Duration::from_millis(10));
    println!("{}", arch::cycles() > cycles + 1_000_000);
}

fn main_thread_handles_a_signal_unless_it_blocks_it() {
    extern "C" fn note_thread(_: c_int, _: *mut siginfo_t, _: *mut c_void) {
        CALLS.store(unsafe { gettid() }, SeqCst);
    }
    handle(SIGUSR1, 0, note_thread);
    for how in [SIG_UNBLOCK, SIG_BLOCK].repeat(4) {
        mask(how, &[SIGUSR1]);
        let sender = std::thread::spawn(|| {
            mask(SIG_UNBLOCK, &[SIGUSR1]);
            crate::procfs::wait_for_state(unsafe { getpid() }, "S");
            unsafe { kill(getpid(), SIGUSR1) };
            while CALLS.load(SeqCst) == 0 {
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        sender.join().unwrap();
        println!("{}", CALLS.swap(0, SeqCst) == unsafe { getpid() });
    }
}

fn invalid_targets_and_full_queues() {
    use crate::files::{note, sys};
    let own = unsafe { getpid() };
    for (pid, tid) in [(-1, own), (own, -1), (own, 1), (own, own)] {
        note("tgkill", sys!(SYS_tgkill, pid, tid, 0));
    }
    note("size", sys!(SYS_rt_sigprocmask, SIG_BLOCK, 0, 0, 4));
    note("forged", sys!(SYS_rt_sigqueueinfo, child(|| {}), SIGURG, &mut [0u64; 16]));
    note("limit", sys!(SYS_setrlimit, RLIMIT_SIGPENDING, &mut [0u64; 2]));
    mask(SIG_BLOCK, &[SIGRTMIN()]);
    note("full", sys!(SYS_tgkill, own, own, SIGRTMIN()));
}
