//! Pipes, with and without a name.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::sockets::*;

probes!(
    ends,
    broken,
    capacity,
    small_writes_share_pages,
    blocking_write_is_whole,
    reader_leaves_during_write,
    fifo_without_waiting,
    fifo_waits_for_the_other_side
);

fn open_fifo(flags: i32) -> Result<Fd> {
    // SAFETY: the path is a C string.
    Errno::result(unsafe { open(c"fifo".as_ptr(), flags) }).map(Fd)
}

fn ends() -> Result {
    let (reader, writer) = pipe(O_NONBLOCK)?;
    note("flags", [reader.fcntl(F_GETFL, 0), writer.fcntl(F_GETFL, 0)]);
    note("wrong way", [reader.write(1), writer.read(1)]);
    note("empty", (reader.read(9), reader.read(0), reader.events(), writer.events()));
    writer.write(5)?;
    note("unread", reader.count(FIONREAD));
    drop(writer);
    note("without writer", (reader.events(), reader.read(9), reader.events(), reader.read(9)));
    Ok(())
}

fn broken() -> Result {
    let (_, writer) = pipe(0)?;
    note("events", writer.events());
    note("writes", [0, 1].map(|size| raises_sigpipe(|| writer.write(size))));
    Ok(())
}

fn capacity() -> Result {
    let (reader, writer) = pipe(O_NONBLOCK)?;
    note("size", writer.fcntl(F_SETPIPE_SZ, 5000));
    note("large write", [writer.write(10_000), writer.write(1)]);
    note("shrink", writer.fcntl(F_SETPIPE_SZ, 4096));
    reader.read(100)?;
    note("less than a page free", (writer.events(), writer.write(4096), writer.write(50)));
    reader.read(4000)?;
    note("a page free", (writer.events(), writer.write(4096)));
    Ok(())
}

fn small_writes_share_pages() -> Result {
    for size in [1, 1000, 2049, 5000] {
        let (_reader, writer) = pipe(O_NONBLOCK)?;
        writer.fcntl(F_SETPIPE_SZ, 16_384)?;
        writer.write(4000)?;
        note("bytes", std::iter::from_fn(|| writer.write(size).ok()).take(100).sum::<usize>());
    }
    Ok(())
}

fn blocking_write_is_whole() -> Result {
    let (reader, writer) = pipe(0)?;
    let write = move || note("write", writer.write(1 << 20));
    note("read", while_blocked(|| reader.drain(), write));
    Ok(())
}

fn reader_leaves_during_write() -> Result {
    let (reader, writer) = pipe(0)?;
    let leave = move || note("wait", reader.until(EPOLLIN));
    let write = while_blocked(|| writer.write(1 << 20), leave);
    note("is partial", write.map(|count| count < 1 << 20));
    Ok(())
}

fn fifo_without_waiting() -> Result {
    call!(mkfifo(c"fifo".as_ptr(), 0o600))?;
    note("writer first", open_fifo(O_WRONLY | O_NONBLOCK));
    let reader = open_fifo(O_RDONLY | O_NONBLOCK)?;
    note("before a writer", (reader.events(), reader.read(9)));
    note("write", open_fifo(O_WRONLY)?.write(5));
    note("after it", (reader.events(), reader.read(2)));
    drop(reader);
    note("after all have left", open_fifo(O_RDWR | O_NONBLOCK)?.read(9));
    call!(unlink(c"fifo".as_ptr()))?;
    Ok(())
}

fn fifo_waits_for_the_other_side() -> Result {
    call!(mkfifo(c"fifo".as_ptr(), 0o600))?;
    let (read, write) = (|| open_fifo(O_RDONLY)?.drain(), || open_fifo(O_WRONLY)?.write(5));
    note("read", while_blocked(read, || note("write", write())));
    note("write", while_blocked(write, || note("read", read())));
    call!(unlink(c"fifo".as_ptr()))?;
    Ok(())
}
