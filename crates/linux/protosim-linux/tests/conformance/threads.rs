//! Probes of threads, futexes and memory.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Barrier, Mutex, mpsc};
use std::time::Duration;

use libc::*;

use crate::processes::{child, outcome, status};

probes!(
    threads_share_a_counter,
    threads_keep_their_own_state,
    spin_loop_lets_others_run,
    futex_errors,
    semaphore_works_between_processes,
    robust_mutex_reports_a_dead_owner,
    exit_ends_all_threads,
    mapping_errors,
    calls_refuse_bad_addresses,
    mremap_keeps_contents,
    madvise_drops_private_pages_only,
    system_v_memory_counts_its_users,
);

const READ_WRITE: c_int = PROT_READ | PROT_WRITE;

fn anonymous<T>(length: usize, sharing: c_int) -> *mut T {
    unsafe { mmap(null_mut(), length, READ_WRITE, sharing | MAP_ANONYMOUS, -1, 0) }.cast()
}

fn threads_share_a_counter() {
    let (counter, barrier) = (Mutex::new(0), Barrier::new(8));
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                barrier.wait();
                for _ in 0..20 {
                    let mut counter = counter.lock().unwrap();
                    let old = *counter;
                    std::thread::yield_now();
                    *counter = old + 1;
                }
            });
        }
    });
    println!("{}", counter.lock().unwrap());
    println!("{:?}", mpsc::channel::<()>().1.recv_timeout(Duration::from_millis(1)));
}

fn threads_keep_their_own_state() {
    let work = |mut value: f64| {
        unsafe { *__errno_location() = value as i32 };
        for _ in 0..20 {
            value = crate::arch::keep_across_call(value, SYS_sched_yield, [0; 2]);
        }
        (value, unsafe { *__errno_location() }, unsafe { gettid() != getpid() })
    };
    let threads = [1.5, 2.5, 3.5].map(|value| std::thread::spawn(move || work(value)));
    println!("{:?}", threads.map(|thread| thread.join().unwrap()));
}

fn spin_loop_lets_others_run() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    std::thread::spawn(|| {
        std::thread::sleep(Duration::from_millis(20));
        IS_DONE.store(true, SeqCst);
    });
    while !IS_DONE.load(SeqCst) {
        std::hint::spin_loop();
    }
    println!("done");
}

fn futex_errors() {
    let word = AtomicU32::new(1);
    let short = timespec { tv_sec: 0, tv_nsec: 1000 };
    let call = |address: *mut u32, operation: c_int, value: u32| {
        outcome(unsafe { syscall(SYS_futex, address, operation, value, &raw const short, 0, 0) })
    };
    println!("{} {}", call(word.as_ptr(), FUTEX_WAIT, 0), call(word.as_ptr(), FUTEX_WAIT, 1));
    println!(
        "{} {}",
        call(word.as_ptr(), FUTEX_WAKE, 1),
        call(word.as_ptr(), FUTEX_WAIT_BITSET, 1)
    );
    println!(
        "{} {}",
        call(word.as_ptr().wrapping_byte_add(1), FUTEX_WAIT, 1),
        call(null_mut(), FUTEX_WAIT, 1)
    );
}

fn semaphore_works_between_processes() {
    let (semaphore, value) =
        (anonymous::<sem_t>(4096, MAP_SHARED), anonymous::<u32>(4096, MAP_SHARED));
    unsafe {
        sem_init(semaphore, 1, 0);
        child(|| {
            std::thread::sleep(Duration::from_millis(2));
            *value = 9;
            sem_post(semaphore);
        });
        println!("{} {}", sem_wait(semaphore), value.read_volatile());
    }
}

fn robust_mutex_reports_a_dead_owner() {
    let mutex = anonymous::<pthread_mutex_t>(4096, MAP_SHARED);
    unsafe {
        let mut attributes = std::mem::zeroed();
        pthread_mutexattr_setpshared(&raw mut attributes, PTHREAD_PROCESS_SHARED);
        pthread_mutexattr_setrobust(&raw mut attributes, PTHREAD_MUTEX_ROBUST);
        pthread_mutex_init(mutex, &raw const attributes);
        let pid = child(|| _ = pthread_mutex_lock(mutex) + raise(SIGKILL));
        println!("{} {}", status(pid, 0), pthread_mutex_lock(mutex) == EOWNERDEAD);
    }
}

fn exit_ends_all_threads() {
    let pid = child(|| {
        std::thread::spawn(|| unsafe { _exit(5) });
        std::thread::sleep(Duration::from_secs(100));
    });
    println!("{}", status(pid, 0));
}

fn mapping_errors() {
    let pages = anonymous::<c_void>(3 * 4096, MAP_PRIVATE);
    let map = |address, length, flags| {
        let result = unsafe { mmap(address, length, READ_WRITE, MAP_ANONYMOUS | flags, -1, 0) };
        outcome(if result == MAP_FAILED { -1 } else { (result == address).into() })
    };
    let middle = pages.wrapping_add(4096);
    println!("{} {}", map(null_mut(), 0, MAP_PRIVATE), map(null_mut(), 4096, 0));
    println!(
        "{} {}",
        map(pages, 4096, MAP_PRIVATE),
        map(pages, 4096, MAP_PRIVATE | MAP_FIXED_NOREPLACE)
    );
    println!("{}", map(pages.wrapping_add(1), 4096, MAP_PRIVATE | MAP_FIXED));
    unsafe {
        println!("{} {}", munmap(middle, 1), outcome(munmap(middle, 0)));
        println!("{}", outcome(mprotect(pages, 3 * 4096, PROT_READ)));
        println!("{}", outcome(msync(middle, 4096, MS_ASYNC)));
    }
    println!("{}", map(middle, 4096, MAP_PRIVATE));
}

fn calls_refuse_bad_addresses() {
    let page = anonymous::<c_void>(4096, MAP_PRIVATE);
    unsafe {
        for protection in [PROT_NONE, PROT_READ, READ_WRITE] {
            mprotect(page, 4096, protection);
            println!("{} {}", outcome(access(page.cast(), F_OK)), outcome(uname(page.cast())));
        }
    }
}

fn mremap_keeps_contents() {
    let pages = anonymous::<u8>(2 * 4096, MAP_PRIVATE);
    unsafe {
        *pages = 7;
        println!("{}", outcome(mremap(pages.cast(), 4096, 1 << 20, 0) as isize));
        let moved = mremap(pages.cast(), 4096, 1 << 20, MREMAP_MAYMOVE).cast::<u8>();
        println!("{} {} {}", moved != pages, *moved, *moved.add((1 << 20) - 1));
        println!("{}", mremap(moved.cast(), 1 << 20, 4096, 0) == moved.cast());
        println!("{}", mremap(moved.cast(), 4096, 8192, 0) == moved.cast());
    }
}

fn madvise_drops_private_pages_only() {
    for sharing in [MAP_PRIVATE, MAP_SHARED] {
        let page = anonymous::<u8>(4096, sharing);
        for advice in [MADV_WILLNEED, MADV_DONTNEED, MADV_REMOVE] {
            unsafe {
                page.write_volatile(7);
                println!(
                    "{} {}",
                    outcome(madvise(page.cast(), 4096, advice)),
                    page.read_volatile()
                );
            }
        }
    }
}

fn system_v_memory_counts_its_users() {
    unsafe {
        let id = shmget(IPC_PRIVATE, 100, 0o600);
        let show = || {
            let mut state: shmid_ds = std::mem::zeroed();
            println!(
                "{} {} {}",
                outcome(shmctl(id, IPC_STAT, &raw mut state)),
                state.shm_segsz,
                state.shm_nattch
            );
        };
        let byte = shmat(id, null_mut(), 0).cast::<u8>();
        show();
        status(child(|| (*byte, _) = (3, show())), 0);
        println!("{} {}", byte.read_volatile(), shmdt(byte.cast()));
        show();
        shmctl(id, IPC_RMID, null_mut());
        show();
    }
}
