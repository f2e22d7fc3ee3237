//! Advisory locks of files.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::time::Duration;

use crate::files::*;

probes!(
    flock_belongs_to_the_open_file,
    flock_waits,
    range_belongs_to_the_process,
    ranges_split_and_join,
    range_of_an_open_file,
    range_waits_for_the_end_of_its_owner,
    deadlock_is_reported
);

/// The result, and the type, the start and the length that the call leaves.
fn range(file: &File, command: i32, kind: i32, start: i64, length: i64) -> nix::Result<[i64; 3]> {
    let mut lock =
        flock { l_type: kind as i16, l_whence: 0, l_start: start, l_len: length, l_pid: 0 };
    sys!(SYS_fcntl, file, command, &mut lock)?;
    Ok([lock.l_type.into(), lock.l_start, lock.l_len])
}

fn flock_belongs_to_the_open_file() -> Result {
    let (first, second) = (create(c"a", 0, 0)?, open(c"a", O_RDONLY)?);
    let attempt = |file: &File, kind| sys!(SYS_flock, file, kind | LOCK_NB);
    note(
        "shared",
        [attempt(&first, LOCK_SH), attempt(&second, LOCK_SH), attempt(&second, LOCK_EX)],
    );
    note("a failed upgrade lets go", [attempt(&first, LOCK_EX), attempt(&second, LOCK_SH)]);
    note("ranges are apart", range(&second, F_OFD_SETLK, F_RDLCK, 0, 0));
    let copy = first.try_clone()?;
    drop(first);
    note("a copy holds it", attempt(&second, LOCK_SH));
    drop(copy);
    note("closed", [attempt(&second, LOCK_EX), attempt(&second, 0)]);
    Ok(())
}

fn flock_waits() -> Result {
    let (first, second) = (open(c".", O_RDONLY)?, open(c".", O_RDONLY)?);
    first.lock()?;
    let waiter = std::thread::spawn(move || second.lock());
    std::thread::sleep(Duration::from_millis(50));
    note("is waiting", !waiter.is_finished());
    first.unlock()?;
    waiter.join().unwrap()
}

fn range_belongs_to_the_process() -> Result {
    let (first, second) = (create(c"a", 0, 0)?, open(c"a", O_RDWR)?);
    note("twice", [&first, &second].map(|file| range(file, F_SETLK, F_WRLCK, 0, 0)));
    let attempt = || {
        note("child", range(&first, F_SETLK, F_RDLCK, 5, 1));
        Ok(())
    };
    in_child(attempt)?;
    drop(second);
    in_child(attempt)?;
    note("read-only", range(&open(c"a", O_RDONLY)?, F_SETLK, F_WRLCK, 0, 0));
    note("before the start", range(&first, F_SETLK, F_WRLCK, 1, -2));
    Ok(())
}

fn ranges_split_and_join() -> Result {
    let file = create(c"a", 0, 0)?;
    for (kind, start, length) in
        [(F_WRLCK, 0, 10), (F_WRLCK, 20, -10), (F_UNLCK, 4, 2), (F_RDLCK, 15, 0)]
    {
        range(&file, F_SETLK, kind, start, length)?;
    }
    in_child(|| {
        for kind in [F_RDLCK, F_WRLCK] {
            note("obstacles", [0, 4, 6, 99].map(|start| range(&file, F_GETLK, kind, start, 1)));
        }
        Ok(())
    })
}

fn range_of_an_open_file() -> Result {
    let (first, second) = (create(c"a", 0, 0)?, open(c"a", O_RDWR)?);
    range(&first, F_OFD_SETLK, F_WRLCK, 0, 10)?;
    drop(open(c"a", O_RDWR)?);
    note("others", [F_OFD_SETLK, F_SETLK, F_OFD_GETLK].map(|it| range(&second, it, F_RDLCK, 9, 5)));
    drop(first);
    note("closed", range(&second, F_OFD_SETLK, F_WRLCK, 0, 0));
    Ok(())
}

/// Starts a child that holds the first byte, and returns when it does.
fn with_holder(file: &File, then: impl FnOnce() -> Result) -> Result {
    let (mut reader, mut writer) = std::io::pipe()?;
    if sys!(SYS_fork)? == 0 {
        range(file, F_SETLK, F_WRLCK, 0, 1)?;
        writer.write_all(b"!")?;
        sys!(SYS_exit_group, i32::from(then().is_err()))?;
    }
    reader.read_exact(&mut [0])
}

fn range_waits_for_the_end_of_its_owner() -> Result {
    let file = create(c"a", 0, 0)?;
    with_holder(&file, || {
        std::thread::sleep(Duration::from_millis(50));
        fs::write("done", "")
    })?;
    note("taken", (range(&file, F_SETLKW, F_WRLCK, 0, 0), fs::exists("done")?));
    Ok(())
}

fn deadlock_is_reported() -> Result {
    let file = create(c"a", 0, 0)?;
    range(&file, F_SETLK, F_WRLCK, 1, 1)?;
    // The process that comes second gets the error, and ends or lets go.
    let wait = |byte| {
        range(&file, F_SETLKW, F_WRLCK, byte, 1).inspect_err(|error| note("one of two", error))
    };
    with_holder(&file, || Ok(wait(1).map(drop)?))?;
    wait(0).ok();
    range(&file, F_SETLK, F_UNLCK, 0, 0)?;
    sys!(SYS_wait4, -1)?;
    Ok(())
}
