//! `poll`, `select`, epoll, eventfd and timerfd.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::sockets::*;

probes!(
    poll_entries,
    select_sets,
    epoll_edges,
    epoll_level_and_oneshot,
    epoll_edges_of_pipes,
    epoll_survives_close_with_dup,
    epoll_errors,
    epoll_nested,
    epoll_takes_turns,
    epoll_wakes_for_new_interest,
    eventfd_counts,
    timerfd_once,
    timerfd_repeats
);

const MILLISECOND: u64 = 1_000_000;

fn eventfd(value: u32, flags: i32) -> Result<Fd> {
    opened(call!(eventfd(value, flags | EFD_NONBLOCK)))
}

fn add(counter: &Fd, amount: u64) -> Result<usize> {
    call!(write(counter.0, &raw const amount, 8))
}

fn number(file: &Fd) -> Result<u64> {
    let mut number = 0_u64;
    call!(read(file.0, &raw mut number, 8)).map(|_| number)
}

/// Sets the interval and the first expiry, each as seconds and nanoseconds. Returns the old ones.
fn arm(timer: &Fd, flags: i32, setting: [u64; 4]) -> Result<[u64; 4]> {
    let mut old = [0_u64; 4];
    call!(timerfd_settime(timer.0, flags, setting.as_ptr(), old.as_mut_ptr())).map(|_| old)
}

fn poll_entries() -> Result {
    let ((reader, writer), (client, _server)) = (pipe(0)?, tcp_pair()?);
    note("timeout", client.poll(EPOLLIN, 10));
    let mut entries = [-1, 999, reader.0, writer.0, writer.0].map(|fd| pollfd {
        fd,
        events: POLLIN | POLLOUT | POLLWRNORM,
        revents: 7,
    });
    note("ready", call!(poll(entries.as_mut_ptr(), 5, -1)));
    note("events", entries.map(|entry| entry.revents));
    let write = || note("write", writer.write(1));
    note("woken", while_blocked(|| reader.poll(EPOLLIN, -1), write));
    Ok(())
}

fn select_sets() -> Result {
    let ((reader, writer), (ended, _)) = (pipe(0)?, pipe(0)?);
    let select = |mut sets: [u64; 3], mut timeout: [u64; 2]| {
        let [read, write, except] = sets.each_mut().map(std::ptr::from_mut);
        let ready = call!(select(64, read, write, except, timeout.as_mut_ptr()));
        let members = |set: u64| [&reader, &writer, &ended].map(|file| set >> file.0 & 1);
        (ready, sets.map(members), timeout[0])
    };
    note("ready", select([1 << reader.0 | 1 << writer.0 | 1 << ended.0; 3], [0, 0]));
    note("timeout", select([1 << reader.0, 0, 0], [0, 5000]));
    note("closed", select([1 << 60, 0, 0], [0, 0]).0);
    Ok(())
}

fn epoll_edges() -> Result {
    let (client, server) = tcp_pair()?;
    let epoll = epoll_of(&client, EPOLLIN | EPOLLET)?;
    for _ in 0..2 {
        server.put()?;
        epoll.until(EPOLLIN)?;
        note("data, and again", [epoll.reported(), epoll.reported()]);
    }
    client.read(1)?;
    note("after a read", epoll.reported());
    epoll.control(EPOLL_CTL_MOD, &client, EPOLLIN | EPOLLET)?;
    note("after a change", epoll.reported());
    Ok(())
}

fn epoll_level_and_oneshot() -> Result {
    let (reader, writer) = pipe(0)?;
    let (level, once) = (epoll_of(&reader, EPOLLIN)?, epoll_of(&reader, EPOLLIN | EPOLLONESHOT)?);
    writer.write(1)?;
    note("first", [level.reported(), once.reported()]);
    drop(writer);
    note("second", [level.reported(), once.reported()]);
    once.control(EPOLL_CTL_MOD, &reader, EPOLLONESHOT)?;
    note("armed again", once.reported());
    Ok(())
}

fn epoll_edges_of_pipes() -> Result {
    let (reader, writer) = pipe(O_NONBLOCK)?;
    let epolls = [epoll_of(&reader, ALL | EPOLLET)?, epoll_of(&writer, ALL | EPOLLET)?];
    let report = |what| note(what, epolls.each_ref().map(Fd::reported));
    report("new");
    for size in [1, 1, 1 << 20] {
        writer.write(size)?;
        report("write");
    }
    for size in [1, 8192, 8192] {
        reader.read(size)?;
        report("read");
    }
    drop(writer);
    report("close");
    Ok(())
}

fn epoll_survives_close_with_dup() -> Result {
    let (reader, writer) = pipe(0)?;
    let (epoll, copy) = (epoll_of(&reader, EPOLLIN)?, reader.duplicate()?);
    writer.write(1)?;
    drop(reader);
    note("with a copy", epoll.reported());
    note("delete the copy", epoll.control(EPOLL_CTL_DEL, &copy, 0));
    drop(copy);
    note("without", epoll.reported());
    Ok(())
}

fn epoll_errors() -> Result {
    let counter = eventfd(0, 0)?;
    let epoll = epoll_of(&counter, EPOLLIN)?;
    let operations = [EPOLL_CTL_ADD, 9, EPOLL_CTL_DEL, EPOLL_CTL_DEL, EPOLL_CTL_MOD];
    note("operations", operations.map(|operation| epoll.control(operation, &counter, EPOLLIN)));
    note("itself", epoll.control(EPOLL_CTL_ADD, &epoll, EPOLLIN));
    note("no epoll", (counter.control(EPOLL_CTL_ADD, &epoll, EPOLLIN), counter.reported()));
    note("no room", epoll.collect(0));
    note("read", epoll.read(8));
    let file = opened(call!(creat(c"file".as_ptr(), 0o600)))?;
    note("regular file", (epoll.control(EPOLL_CTL_ADD, &file, EPOLLIN), file.events()));
    call!(unlink(c"file".as_ptr()))?;
    Ok(())
}

fn epoll_nested() -> Result {
    let counter = eventfd(0, 0)?;
    let inner = epoll_of(&counter, EPOLLIN)?;
    let outer = epoll_of(&inner, EPOLLIN | EPOLLET)?;
    note("loop", inner.control(EPOLL_CTL_ADD, &outer, EPOLLIN));
    note("quiet", outer.reported());
    for _ in 0..2 {
        add(&counter, 1)?;
        note("event, and again", [outer.reported(), outer.reported()]);
    }
    number(&counter)?;
    note("read", inner.events());
    Ok(())
}

fn epoll_takes_turns() -> Result {
    let counters = [eventfd(1, 0)?, eventfd(1, 0)?, eventfd(1, 0)?];
    let epoll = opened(call!(epoll_create1(0)))?;
    counters.iter().try_for_each(|counter| epoll.control(EPOLL_CTL_ADD, counter, EPOLLIN))?;
    for _ in 0..3 {
        let ready = epoll.collect(2)?;
        note("ready", ready.iter().map(|(fd, _)| fd - counters[0].0).collect::<Vec<_>>());
    }
    Ok(())
}

fn epoll_wakes_for_new_interest() -> Result {
    let (quiet, ready) = (pipe(0)?, pipe(0)?);
    let epoll = epoll_of(&quiet.0, EPOLLIN)?;
    let wait = || call!(epoll_wait(epoll.0, [0_u8; 12].as_mut_ptr(), 1, -1));
    let add = || note("add", epoll.control(EPOLL_CTL_ADD, &ready.1, EPOLLOUT));
    note("wait", while_blocked(wait, add));
    Ok(())
}

fn eventfd_counts() -> Result {
    let counter = eventfd(2, 0)?;
    note("writes", [3, u64::MAX, u64::MAX - 5, u64::MAX - 6].map(|amount| add(&counter, amount)));
    note("full", counter.events());
    note("short", [counter.read(4), counter.write(4)]);
    note("reads", [number(&counter), number(&counter)]);
    let semaphore = eventfd(2, EFD_SEMAPHORE)?;
    note("semaphore", [(); 3].map(|()| number(&semaphore)));
    Ok(())
}

fn timerfd_once() -> Result {
    let timer = opened(call!(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK)))?;
    let epoll = epoll_of(&timer, EPOLLIN | EPOLLET)?;
    note("unarmed", number(&timer));
    note("invalid", arm(&timer, 0, [0, 0, 0, 1000 * MILLISECOND]));
    for flags in [0, TFD_TIMER_ABSTIME] {
        arm(&timer, flags, [0, 0, 0, 2 * MILLISECOND])?;
        epoll.until(EPOLLIN)?;
        note("expired, and again", [epoll.reported(), epoll.reported()]);
    }
    note("reads", [number(&timer), number(&timer)]);
    arm(&timer, 0, [7, 0, 5000, 0])?;
    note("old setting", arm(&timer, 0, [0; 4]).map(|old| (old[0], old[2] / 1000)));
    Ok(())
}

fn timerfd_repeats() -> Result {
    let timer = opened(call!(timerfd_create(CLOCK_REALTIME, 0)))?;
    arm(&timer, 0, [0, MILLISECOND, 0, MILLISECOND])?;
    note("blocking read", number(&timer).map(|count| count >= 1));
    pause(10);
    note("missed expiries", number(&timer).map(|count| count >= 9));
    Ok(())
}
