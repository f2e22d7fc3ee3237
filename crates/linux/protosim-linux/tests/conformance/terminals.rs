//! Probes of pseudoterminals and job control.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::os::fd::AsRawFd as _;

use crate::files::*;
use crate::processes::{self, child, sleeper};

probes!(
    slave_has_a_name_and_default_modes,
    lines_are_edited_and_echoed,
    raw_reads_wait_for_a_count_or_a_time,
    closing_one_side_hangs_up_the_other,
    keys_signal_the_foreground_group,
    background_group_is_stopped,
    session_can_replace_a_terminal_that_has_hung_up,
);

/// A master and its slave.
fn pair() -> Result<(File, File)> {
    let master = open(c"/dev/ptmx", O_RDWR | O_NOCTTY)?;
    sys!(SYS_ioctl, &master, TIOCSPTLCK, &mut 0)?;
    let slave = adopt(sys!(SYS_ioctl, &master, TIOCGPTPEER, O_RDWR | O_NOCTTY)?);
    Ok((master, slave))
}

fn configure(file: &File, change: impl FnOnce(&mut termios)) -> nix::Result<usize> {
    let mut modes = unsafe { std::mem::zeroed() };
    sys!(SYS_ioctl, file, TCGETS, &mut modes)?;
    change(&mut modes);
    sys!(SYS_ioctl, file, TCSETS, &mut modes)
}

fn take(file: &File) -> nix::Result<String> {
    let mut bytes = [0u8; 200];
    sys!(SYS_read, file, &mut bytes, 200).map(|count| bytes[..count].escape_ascii().to_string())
}

/// Linux passes bytes on in the background, but finishes that before a read gives up.
fn drain(file: &File) -> Result<Vec<String>> {
    sys!(SYS_fcntl, file, F_SETFL, O_NONBLOCK)?;
    Ok(std::iter::from_fn(|| take(file).ok()).collect())
}

fn slave_has_a_name_and_default_modes() -> Result {
    let master = open(c"/dev/ptmx", O_RDWR | O_NOCTTY)?;
    let name = unsafe { std::ffi::CStr::from_ptr(ptsname(master.as_raw_fd())) };
    note("locked", status(open(name, O_RDWR | O_NOCTTY)));
    unsafe { unlockpt(master.as_raw_fd()) };
    let slave = open(name, O_RDWR | O_NOCTTY)?;
    note("name", unsafe { std::ffi::CStr::from_ptr(ttyname(slave.as_raw_fd())) } == name);
    configure(&slave, |it| {
        note("modes", (it.c_iflag, it.c_oflag, it.c_cflag, it.c_lflag, it.c_cc))
    })?;
    let mut size = [0u16; 4];
    sys!(SYS_ioctl, &master, TIOCSWINSZ, &mut [24u16, 80, 0, 0])?;
    note("size", (sys!(SYS_ioctl, &slave, TIOCGWINSZ, &mut size), size));
    note("group", [&master, &slave].map(|file| sys!(SYS_ioctl, file, TIOCGPGRP, &mut 0)));
    note("seek", sys!(SYS_lseek, &slave));
    Ok(())
}

fn lines_are_edited_and_echoed() -> Result {
    let changes: [fn(&mut termios); 8] = [
        |_| {},
        |it| it.c_lflag ^= ECHO | ECHONL,
        |it| it.c_lflag ^= ECHOE,
        |it| it.c_lflag ^= ECHOCTL | IEXTEN,
        |it| it.c_iflag ^= IUTF8 | IGNCR,
        |it| it.c_oflag ^= ONLCR | XTABS,
        |it| it.c_lflag ^= ICANON,
        |it| unsafe { cfmakeraw(it) },
    ];
    let keys = "ab\x7fc\rone two \x17\n\x04x\x04gone\x15\x01\x7fé\x7f\na\t\x7f\x16\x04\x12\nrest";
    for (index, change) in changes.into_iter().enumerate() {
        let (mut master, mut slave) = pair()?;
        configure(&slave, change)?;
        master.write_all(keys.as_bytes())?;
        let is_canonical = index < 6;
        note("input", drain(&slave)?.join(if is_canonical { "|" } else { "" }));
        slave.write_all(b"\tout\n")?;
        note("output", drain(&master)?.concat());
    }
    Ok(())
}

fn raw_reads_wait_for_a_count_or_a_time() -> Result {
    let (mut master, slave) = pair()?;
    for (least, tenths, input) in [(0, 0, ""), (0, 1, ""), (3, 1, "a"), (2, 0, "ab")] {
        configure(&slave, |it| (it.c_lflag, it.c_cc[VMIN], it.c_cc[VTIME]) = (0, least, tenths))?;
        let start = std::time::Instant::now();
        master.write_all(input.as_bytes())?;
        note("read", (take(&slave), start.elapsed().as_millis() >= 80 * u128::from(tenths)));
    }
    Ok(())
}

fn closing_one_side_hangs_up_the_other() -> Result {
    let events = |file: &File| {
        let mut entry = pollfd { fd: file.as_raw_fd(), events: POLLIN | POLLOUT, revents: 0 };
        sys!(SYS_poll, &mut entry, 1).map(|_| entry.revents)
    };
    let (master, mut slave) = pair()?;
    slave.write_all(b"last")?;
    drop(slave);
    note("master", (take(&master), take(&master), events(&master)));
    let (_, mut slave) = pair()?;
    note(
        "slave",
        (take(&slave), status(slave.write(b"x")), events(&slave), configure(&slave, |_| {})),
    );
    Ok(())
}

/// Runs `body` as the leader of a session with a terminal, and then closes the master.
fn in_session(body: fn(&File, &File) -> Result) {
    let lead = || {
        sys!(SYS_setsid)?;
        for number in [SIGHUP, SIGINT, SIGTSTP, SIGTTIN, SIGTTOU] {
            unsafe { signal(number, SIG_DFL) };
        }
        let (master, slave) = pair()?;
        note("no terminal", status(open(c"/dev/tty", O_RDWR)));
        sys!(SYS_ioctl, &slave, TIOCSCTTY)?;
        note(
            "shown",
            crate::procfs::field(unsafe { getpid() }, 7) == slave.metadata()?.rdev().to_string(),
        );
        body(&master, &open(c"/dev/tty", O_RDWR)?)
    };
    note("leader", processes::status(child(|| lead().unwrap()), 0));
}

fn keys_signal_the_foreground_group() {
    in_session(|mut master, slave| {
        let mut job = sleeper();
        sys!(SYS_setpgid, job, job)?;
        sys!(SYS_ioctl, slave, TIOCSPGRP, &mut job)?;
        note("orphaned reader", take(slave));
        for key in [b"\x1a", b"\x03"] {
            sys!(SYS_kill, job, SIGCONT)?;
            master.write_all(key)?;
            note("job", processes::status(job, WUNTRACED));
        }
        Ok(())
    });
}

fn background_group_is_stopped() {
    in_session(|mut master, slave| {
        let uses: [fn(&File); 2] =
            [|it| note("read", take(it)), |it| note("modes", configure(it, |_| {}))];
        master.write_all(b"line\n")?;
        for act in uses {
            let mut job = child(|| {
                unsafe { (setpgid(0, 0), signal(SIGTTOU, SIG_DFL)) };
                act(slave);
            });
            note("stopped", processes::status(job, WUNTRACED));
            unsafe { signal(SIGTTOU, SIG_IGN) };
            sys!(SYS_ioctl, slave, TIOCSPGRP, &mut job)?;
            sys!(SYS_kill, job, SIGCONT)?;
            note("ended", processes::status(job, 0));
        }
        Ok(())
    });
}

fn session_can_replace_a_terminal_that_has_hung_up() -> Result {
    in_child(|| {
        unsafe { (setsid(), signal(SIGHUP, SIG_IGN)) };
        let pairs = [pair()?, pair()?];
        note("first", pairs.each_ref().map(|(_, slave)| sys!(SYS_ioctl, slave, TIOCSCTTY)));
        let [(master, _old), (_master, new)] = pairs;
        drop(master);
        note("second", (status(open(c"/dev/tty", O_RDWR)), sys!(SYS_ioctl, &new, TIOCSCTTY)));
        Ok(())
    })
}
