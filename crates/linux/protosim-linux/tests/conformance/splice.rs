//! `splice`, `tee` and `vmsplice`.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::files::*;
use crate::sockets::{pipe, tcp_pair, while_blocked};

probes!(files_through_pipes, sockets_through_a_pipe, memory_through_a_pipe, refusals);

fn files_through_pipes() -> Result {
    let ((reader, writer), (copy, copier)) = (pipe(0)?, pipe(0)?);
    let (from, to) = (create(c"a", 100, b'o')?, create(c"b", 2, b'n')?);
    let [mut source, mut target] = [40u64, 10];
    note("at the end", sys!(SYS_splice, &from, 0, writer.0, 0, 99, 0));
    note("in", (sys!(SYS_splice, &from, &mut source, writer.0, 0, 99, 0), source));
    note("tee", sys!(SYS_tee, reader.0, copier.0, 5, 0));
    note("out", (sys!(SYS_splice, reader.0, 0, &to, &mut target, 99, 0), target));
    note("copy", (sys!(SYS_splice, copy.0, 0, &to, 0, 99, 0), contents("b")));
    note("empty", sys!(SYS_splice, reader.0, 0, &to, 0, 1, SPLICE_F_NONBLOCK));
    note("ended", while_blocked(|| sys!(SYS_splice, reader.0, 0, &to, 0, 1, 0), || drop(writer)));
    Ok(())
}

/// Go's `io.Copy` does this between connections.
fn sockets_through_a_pipe() -> Result {
    let ((client, from), (to, server), (reader, writer)) = (tcp_pair()?, tcp_pair()?, pipe(0)?);
    to.set(SOL_SOCKET, SO_SNDBUF, 20_000)?;
    let relay = move || {
        while let Ok(mut left @ 1..) = sys!(SYS_splice, from.0, 0, writer.0, 0, 1 << 20, 0) {
            while left > 0 {
                left -= sys!(SYS_splice, reader.0, 0, to.0, 0, left, 0).unwrap();
            }
        }
        drop(to);
    };
    let send = move || note("sent", client.write(500_000));
    note("received", while_blocked(|| server.drain(), || while_blocked(relay, send)));
    Ok(())
}

fn memory_through_a_pipe() -> Result {
    let ((reader, writer), mut sent, mut received) = (pipe(0)?, [b'n'; 9], [0u8; 9]);
    let mut buffer = [(&mut received).register(), 9];
    note("empty", sys!(SYS_vmsplice, reader.0, &mut buffer, 1, SPLICE_F_NONBLOCK));
    note("in", sys!(SYS_vmsplice, writer.0, &mut [(&mut sent).register(), 5], 1, 0));
    note("out", (sys!(SYS_vmsplice, reader.0, &mut buffer, 1, 0), runs(&received)));
    Ok(())
}

fn refusals() -> Result {
    let ((reader, writer), file) = (pipe(0)?, create(c"a", 9, b'o')?);
    writer.write(1)?;
    note("no pipe", [sys!(SYS_splice, &file, 0, &file, 0, 1), sys!(SYS_tee, reader.0, &file, 1)]);
    note("same pipe", sys!(SYS_splice, reader.0, 0, writer.0, 0, 1));
    note("wrong way", sys!(SYS_splice, &file, 0, reader.0, 0, 1));
    note("offset", sys!(SYS_splice, reader.0, &mut 0u64, &file, 0, 1));
    note("append", sys!(SYS_splice, reader.0, 0, &open(c"a", O_WRONLY | O_APPEND)?, 0, 1));
    drop(reader);
    note("broken", sys!(SYS_splice, &file, &mut 0u64, writer.0, 0, 1));
    Ok(())
}
