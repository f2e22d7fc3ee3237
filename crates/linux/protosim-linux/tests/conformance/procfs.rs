//! Probes of `/proc`.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::os::fd::AsRawFd as _;

use crate::files::*;
use crate::processes::{self, sleeper};

probes!(
    states_of_a_child,
    first_process_exists,
    status_shows_signals_and_a_written_name,
    command_line_follows_the_memory,
    descriptors_and_sockets,
    child_shares_a_written_page,
);

fn read(path: &str) -> String {
    fs::read_to_string(format!("/proc/{path}")).unwrap()
}

/// A field of `stat`, by its number in `proc(5)`.
pub(crate) fn field(pid: pid_t, number: usize) -> String {
    let stat = read(&format!("{pid}/stat"));
    stat.rsplit_once(") ").unwrap().1.split_whitespace().nth(number - 3).unwrap().to_owned()
}

pub(crate) fn wait_for_state(pid: pid_t, state: &str) {
    while field(pid, 3) != state {
        crate::sockets::pause(10);
    }
}

fn show(path: &str, starts: &[&str]) {
    let is_wanted = |line: &&str| starts.iter().any(|start| line.starts_with(start));
    read(path).lines().filter(is_wanted).for_each(|line| println!("{line}"));
}

fn states_of_a_child() -> Result {
    let pid = sleeper();
    show("self/status", &["State"]);
    for (signal, state) in [(0, "S"), (SIGSTOP, "T"), (SIGKILL, "Z")] {
        sys!(SYS_kill, pid, signal)?;
        wait_for_state(pid, state);
        show(&format!("{pid}/status"), &["Name", "State", "Threads"]);
        note("empty", ["cmdline", "maps"].map(|name| read(&format!("{pid}/{name}")).is_empty()));
        note("listed", listing("/proc")?.contains(&pid.to_string()));
        note("exe", fs::read_link(format!("/proc/{pid}/exe")).is_ok());
    }
    note("reaped", (processes::status(pid, 0), fs::exists(format!("/proc/{pid}"))?));
    Ok(())
}

fn first_process_exists() -> Result {
    show("1/status", &["Pid", "PPid"]);
    note("listed", (listing("/proc")?.contains(&"1".to_owned()), field(1, 4)));
    Ok(())
}

fn status_shows_signals_and_a_written_name() -> Result {
    sys!(SYS_rt_sigprocmask, SIG_SETMASK, &mut 0xa00u64, 0, 8)?;
    unsafe { (raise(SIGUSR1), kill(getpid(), SIGUSR2), umask(0o27)) };
    fs::write("/proc/thread-self/comm", "a name that is too long")?;
    fs::write("/proc/self/oom_score_adj", "1000\n")?;
    show("self/status", &["Name", "Umask", "SigPnd", "ShdPnd", "SigBlk"]);
    note("score", read("self/oom_score_adj"));
    note("limits", Vec::from_iter(read("self/limits").lines().map(|line| &line[..26])));
    Ok(())
}

fn command_line_follows_the_memory() {
    let [start, end] = [48, 49].map(|it| field(unsafe { getpid() }, it).parse::<usize>().unwrap());
    let title = unsafe { std::slice::from_raw_parts_mut(start as *mut u8, end - start) };
    title.fill(b' ');
    title[..6].copy_from_slice(b"title\0");
    note("title", read("self/cmdline"));
}

fn descriptors_and_sockets() -> Result {
    let file = create(c"file", 7, b'x')?;
    show(&format!("self/fdinfo/{}", file.as_raw_fd()), &["pos", "flags"]);
    note("link", fs::read_link(format!("/proc/self/fd/{}", sys!(SYS_eventfd2)?))?);
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let inode = fs::metadata(format!("/proc/self/fd/{}", listener.as_raw_fd()))?.ino().to_string();
    let (table, port) = (read("net/tcp"), format!(":{:04X}", listener.local_addr()?.port()));
    let mut rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    note("row", rows.find(|row| row[9] == inode).map(|row| row[1..4].join(" ").replace(&port, "")));
    Ok(())
}

fn child_shares_a_written_page() -> Result {
    let page = 4096 + sys!(SYS_mmap, 0, 3 * 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)?;
    sys!(SYS_mprotect, page, 4096, PROT_READ | PROT_WRITE)?;
    unsafe { (page as *mut u8).write_volatile(1) };
    let show = || {
        let text = read("self/smaps");
        let mut area = text.lines().skip_while(|line| !line.starts_with(&format!("{page:x}-")));
        note("page", area.find(|line| line.starts_with("Shared_Dirty:")).unwrap());
    };
    show();
    note("child", processes::status(processes::child(show), 0));
    Ok(())
}
