//! Asynchronous I/O with `io_submit` must behave as on Linux: transfers, syncs, polls and refusals.
//! Each function in `probes!` runs on both kernels, and must print the same.

use crate::files::*;

probes!(transfers_and_syncs, refused_requests, polls);

const PREAD: u16 = 0;
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const POLL: u16 = 5;

struct Context(u64);

impl Context {
    fn new() -> nix::Result<Self> {
        let mut id = 0;
        sys!(SYS_io_setup, 4, &mut id).map(|_| Self(id))
    }

    fn submit(&self, request: &mut iocb) -> nix::Result<usize> {
        sys!(SYS_io_submit, self.0, 1, &mut [request])
    }

    /// The user data and the result of each event.
    fn collect(&self, least: u32) -> nix::Result<Vec<(i64, i64)>> {
        let mut events = [[0i64; 4]; 4];
        let count = sys!(SYS_io_getevents, self.0, least, 4, &mut events, 0)?;
        Ok(events[..count].iter().map(|event| (event[0], event[2])).collect())
    }
}

fn request(command: u16, file: &File, bytes: &mut [u8]) -> iocb {
    let mut it: iocb = unsafe { std::mem::zeroed() };
    (it.aio_data, it.aio_lio_opcode, it.aio_fildes) = (77, command, file.register() as u32);
    if !bytes.is_empty() {
        (it.aio_buf, it.aio_nbytes, it.aio_offset) =
            (bytes.as_mut_ptr() as u64, bytes.len() as u64, 5);
    }
    it
}

fn transfers_and_syncs() -> Result {
    let (context, file) = (Context::new()?, open(c"a", O_RDWR | O_CREAT | O_DSYNC)?);
    let (mut counter, mut count) = (adopt(sys!(SYS_eventfd, 0)?), [0; 8]);
    for (command, mut bytes) in [(PWRITE, vec![b'n'; 9]), (FSYNC, vec![]), (PREAD, vec![0; 20])] {
        let mut request = request(command, &file, &mut bytes);
        (request.aio_flags, request.aio_resfd) = (1, (&counter).register() as u32);
        context.submit(&mut request)?;
        counter.read_exact(&mut count)?;
        note("done", (count, context.collect(0), runs(&bytes), contents("a")));
    }
    context.submit(&mut request(FSYNC, &file, &mut []))?;
    drop(file);
    note("destroy twice", [0, 1].map(|_| sys!(SYS_io_destroy, context.0)));
    Ok(())
}

fn refused_requests() -> Result {
    let (context, file) = (Context::new()?, open(c"a", O_RDONLY | O_CREAT)?);
    note("setup", [sys!(SYS_io_setup, 0, &mut 0u64), sys!(SYS_io_setup, 1, &mut 1u64)]);
    note(
        "commands",
        [PWRITE, FSYNC, 99].map(|it| context.submit(&mut request(it, &file, &mut [0]))),
    );
    let [mut good, mut bad] = [PREAD, PWRITE].map(|it| request(it, &file, &mut []));
    note("second is bad", sys!(SYS_io_submit, context.0, 2, &mut [&mut good, &mut bad]));
    note("more than fit", context.collect(5));
    in_child(|| {
        note("in a child", context.collect(0));
        Ok(())
    })
}

fn polls() -> Result {
    let (context, mut counter) = (Context::new()?, adopt(sys!(SYS_eventfd, 0)?));
    let mut poll = request(POLL, &counter, &mut []);
    poll.aio_buf = POLLIN as u64;
    note("waiting", (context.submit(&mut poll), context.collect(0)));
    note("canceled", (sys!(SYS_io_cancel, context.0, &mut poll), context.collect(1)));
    context.submit(&mut poll)?;
    counter.write_all(&1u64.to_ne_bytes())?;
    note("ready", context.collect(1));
    Ok(())
}
