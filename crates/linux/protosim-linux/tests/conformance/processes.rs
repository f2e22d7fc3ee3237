//! Probes of processes: `fork`, `execve`, `wait`, groups and limits.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use libc::*;

use crate::files::{Result, SYS_poll, note, sys};

probes!(
    shell_runs_a_pipeline,
    wait_reports_codes_and_signals,
    wait_without_children,
    waitid_can_leave_the_zombie,
    ignored_children_leave_no_zombie,
    stopped_child_continues,
    exec_errors,
    script_gets_its_interpreter,
    exec_keeps_masks_and_open_descriptors,
    fork_copies_memory_and_shares_positions,
    signal_reaches_a_whole_group,
    sessions,
    descriptor_can_be_executed,
    scheduling_policies,
    orphan_gets_its_death_signal,
    limits_can_only_shrink,
    proc_describes_the_process,
    pidfd_signals_polls_and_waits,
    clone_gives_a_pidfd_and_may_have_no_exit_signal,
    subreaper_adopts_orphans,
    orphaned_group_does_not_stay_stopped,
    priorities_are_kept_and_inherited,
    invalid_arguments,
);

/// The result of a call, or the name of its error.
pub(crate) fn outcome(result: impl TryInto<i64>) -> String {
    match result.try_into().unwrap_or(-1) {
        -1 => format!("{:?}", nix::Error::last()),
        value => value.to_string(),
    }
}

/// Runs `body` in a child, which ends with code 0 afterwards.
pub(crate) fn child(body: impl FnOnce()) -> pid_t {
    let pid = unsafe { fork() };
    if pid == 0 {
        body();
        unsafe { _exit(0) };
    }
    pid
}

pub(crate) fn status(pid: pid_t, flags: c_int) -> String {
    let mut status = 0;
    let result = unsafe { waitpid(pid, &raw mut status, flags) };
    // Whether a core is dumped depends on the settings of the host.
    if result > 0 { format!("{:#x}", status & !0x80) } else { outcome(result) }
}

pub(crate) fn sleeper() -> pid_t {
    child(|| {
        loop {
            unsafe { pause() };
        }
    })
}

fn shell_runs_a_pipeline() {
    let script = "printf 'b\\na\\n' > file; sort < file | tr a-z A-Z; (exit 3); echo $?";
    println!("{}", Command::new("sh").args(["-c", script]).status().unwrap());
}

fn wait_reports_codes_and_signals() {
    println!("{}", status(child(|| unsafe { _exit(259) }), 0));
    for signal in [SIGTERM, SIGKILL, SIGUSR1, SIGRTMIN()] {
        let pid = sleeper();
        println!("{} {} {}", status(pid, WNOHANG), unsafe { kill(pid, signal) }, status(pid, 0));
        println!("{}", outcome(unsafe { kill(pid, 0) }));
    }
}

fn wait_without_children() {
    println!("{} {}", status(-1, 0), status(-1, WNOHANG));
}

fn waitid_can_leave_the_zombie() {
    let pid = child(|| unsafe { _exit(7) });
    unsafe {
        let mut info: siginfo_t = std::mem::zeroed();
        println!("{}", waitid(P_PID, pid as id_t, &raw mut info, WEXITED | WNOWAIT));
        println!(
            "{} {} {} {}",
            info.si_signo,
            info.si_code,
            info.si_status(),
            info.si_pid() == pid
        );
        println!("{} {}", outcome(kill(pid, 0)), status(pid, 0));
    }
}

fn ignored_children_leave_no_zombie() {
    unsafe { signal(SIGCHLD, SIG_IGN) };
    println!("{}", status(child(|| {}), 0));
}

fn stopped_child_continues() {
    let pid = sleeper();
    for (signal, flags) in
        [(SIGSTOP, WUNTRACED), (SIGCONT, WCONTINUED), (SIGSTOP, WUNTRACED), (SIGKILL, 0)]
    {
        unsafe { kill(pid, signal) };
        println!("{}", status(pid, flags));
    }
}

fn executable(name: &str, contents: &str, mode: u32) {
    std::fs::write(name, contents).unwrap();
    std::fs::set_permissions(name, std::fs::Permissions::from_mode(mode)).unwrap();
}

fn exec_errors() {
    executable("text", "no program\n", 0o755);
    executable("data", "#!/bin/sh\n", 0o644);
    executable("lost", "#!/no/such/shell\n", 0o755);
    executable("loop", "#!./loop\n", 0o755);
    for path in [c"./missing", c"./text", c"./data", c"./lost", c"./loop", c"."] {
        let arguments = [path.as_ptr(), std::ptr::null()];
        println!("{path:?} {}", outcome(unsafe { execv(path.as_ptr(), arguments.as_ptr()) }));
    }
    // `posix_spawn` learns of the error through the memory that `vfork` shares.
    println!("{:?}", Command::new("./missing").status().map_err(|error| error.kind()));
}

fn script_gets_its_interpreter() {
    executable("script", "#! /bin/echo  one  two \nignored\n", 0o755);
    println!("{}", Command::new("./script").arg0("zero").arg("three").status().unwrap());
}

fn exec_keeps_masks_and_open_descriptors() {
    unsafe {
        signal(SIGUSR1, SIG_IGN);
        dup2(1, 7);
        dup3(1, 8, O_CLOEXEC);
        let script = c"kill -USR1 $$; echo seven >&7; (echo eight >&8) 2>/dev/null || echo closed";
        let arguments = [c"sh".as_ptr(), c"-c".as_ptr(), script.as_ptr(), std::ptr::null()];
        execv(c"/bin/sh".as_ptr(), arguments.as_ptr());
    }
}

fn fork_copies_memory_and_shares_positions() {
    use std::io::{Seek as _, Write as _};
    let (mut file, mut value) =
        (std::fs::File::create("file").unwrap(), std::hint::black_box(1.5f64));
    let pid = child(|| {
        println!("{value}");
        value = 2.0;
        file.write_all(b"child").unwrap();
    });
    println!("{} {value} {:?}", status(pid, 0), file.stream_position());
}

fn signal_reaches_a_whole_group() {
    let (leader, member) = (sleeper(), sleeper());
    unsafe {
        println!("{} {}", setpgid(leader, leader), setpgid(member, leader));
        println!("{} {}", getpgid(member) == leader, kill(-leader, SIGTERM));
    }
    println!("{} {} {}", status(-leader, 0), status(-leader, 0), status(-leader, 0));
}

fn descriptor_can_be_executed() {
    let (arguments, environment) =
        ([c"echo".as_ptr(), c"hello".as_ptr(), std::ptr::null()], [std::ptr::null()]);
    unsafe {
        fexecve(open(c"/bin/echo".as_ptr(), O_RDONLY), arguments.as_ptr(), environment.as_ptr())
    };
}

fn scheduling_policies() {
    for policy in [SCHED_OTHER, SCHED_FIFO, 99] {
        unsafe {
            println!(
                "{} {}",
                outcome(sched_get_priority_min(policy)),
                outcome(sched_get_priority_max(policy))
            )
        };
    }
    println!("{}", unsafe {
        sched_setscheduler(0, SCHED_BATCH, &sched_param { sched_priority: 0 })
    });
    println!("{}", outcome(unsafe { sched_getaffinity(-1, 128, &mut std::mem::zeroed()) }));
}

fn sessions() {
    let pid = child(|| unsafe {
        println!("{} {}", setsid() == getpid(), getsid(0) == getpgrp());
        println!("{} {}", outcome(setsid()), outcome(setpgid(0, 0)));
    });
    println!("{}", status(pid, 0));
}

fn orphan_gets_its_death_signal() {
    use std::io::{Read as _, Write as _};
    let (mut reader, writer) = std::io::pipe().unwrap();
    let parent = child(|| {
        let (mut is_ready, mut ready) = std::io::pipe().unwrap();
        child(|| unsafe {
            prctl(PR_SET_PDEATHSIG, SIGTERM);
            ready.write_all(b"x").unwrap();
            pause();
        });
        is_ready.read_exact(&mut [0]).unwrap();
    });
    drop(writer);
    println!("{} {:?}", status(parent, 0), reader.read(&mut [0]));
}

fn limits_can_only_shrink() {
    let set = |rlim_cur, rlim_max| {
        outcome(unsafe { setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur, rlim_max }) })
    };
    println!("{} {}", set(20, 10), set(10, 20));
    let opened =
        std::iter::from_fn(|| Some(unsafe { dup(1) }).filter(|descriptor| *descriptor >= 0));
    println!("{:?} {}", opened.last(), outcome(-1));
    println!("{}", set(20, 20));
}

fn proc_describes_the_process() {
    let read = |name| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap();
    unsafe { prctl(PR_SET_NAME, c"a name that is too long".as_ptr()) };
    println!("{:?} {:?}", read("comm"), read("cmdline").split('\0').nth(1));
    let stat = read("stat");
    let fields: Vec<_> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
    println!("{} {} {}", fields.len(), fields[1] == unsafe { getppid() }.to_string(), fields[17]);
    println!("{}", read("maps").lines().filter(|line| line.ends_with("[stack]")).count());
}

fn pidfd_signals_polls_and_waits() -> Result {
    let (pid, mut info) = (sleeper(), [0u32; 32]);
    note("invalid", [sys!(SYS_pidfd_open, -1, 0), sys!(SYS_pidfd_open, pid, 1)]);
    let fd = sys!(SYS_pidfd_open, pid, O_NONBLOCK)?;
    let poll = |timeout| sys!(SYS_poll, &mut [fd as i32, POLLIN.into()], 1, timeout);
    note(
        "alive",
        [poll(0), sys!(SYS_waitid, P_PIDFD, fd, &mut info, WEXITED), sys!(SYS_fcntl, fd, F_GETFD)],
    );
    note("signal", [1, fd].map(|fd| sys!(SYS_pidfd_send_signal, fd, SIGTERM)));
    note("ended", [poll(-1), sys!(SYS_waitid, P_PIDFD, fd, &mut info, WEXITED)]);
    note("reaped", (&info[..3], sys!(SYS_pidfd_send_signal, fd, 0), sys!(SYS_pidfd_open, pid)));
    Ok(())
}

fn clone_gives_a_pidfd_and_may_have_no_exit_signal() -> Result {
    let mut fd = -1;
    let pid = sys!(SYS_clone, CLONE_PIDFD, 0, &mut fd)? as pid_t;
    if pid == 0 {
        sys!(SYS_exit, 3)?;
    }
    let info = std::fs::read_to_string(format!("/proc/self/fdinfo/{fd}"))?;
    note(
        "child",
        (info.contains(&format!("Pid:\t{pid}\n")), status(pid, 0), status(pid, __WCLONE)),
    );
    Ok(())
}

fn subreaper_adopts_orphans() {
    for is_on in [0, 1] {
        note("set", sys!(SYS_prctl, PR_SET_CHILD_SUBREAPER, is_on));
        let parent = child(|| _ = child(|| unsafe { _exit(5) }));
        note("waits", [status(parent, 0), status(-1, 0)]);
    }
}

fn orphaned_group_does_not_stay_stopped() {
    note("subreaper", sys!(SYS_prctl, PR_SET_CHILD_SUBREAPER, 1));
    let leader = child(|| unsafe {
        setsid();
        signal(SIGHUP, SIG_DFL);
        signal(SIGTSTP, SIG_DFL);
        raise(SIGTSTP);
        let job = sleeper();
        note("job", (setpgid(job, job), kill(job, SIGTSTP), status(job, WUNTRACED)));
    });
    note("waits", [status(leader, WUNTRACED), status(-1, 0)]);
}

fn priorities_are_kept_and_inherited() {
    note("nice", sys!(SYS_setpriority, PRIO_PROCESS, 0, 100));
    note("policy", [1, 0].map(|mut level| sys!(SYS_sched_setscheduler, 0, SCHED_IDLE, &mut level)));
    let pid = child(|| {
        note("child", [sys!(SYS_getpriority, PRIO_PROCESS), sys!(SYS_sched_getscheduler)])
    });
    status(pid, 0);
    note("gone", sys!(SYS_getpriority, PRIO_PROCESS, pid));
    note("no CPU", sys!(SYS_sched_setaffinity, 0, 8, &mut 0u64));
}

fn invalid_arguments() {
    note("wait4", [sys!(SYS_wait4, -1, 0, WEXITED), sys!(SYS_wait4, i32::MIN)]);
    note("waitid", sys!(SYS_waitid, P_PID, 0, 0, WEXITED));
    note("setpgid", [sys!(SYS_setpgid, 0, -1), sys!(SYS_setpgid, 1, 0)]);
    note("getpriority", sys!(SYS_getpriority, 7));
    note("getparam", [sys!(SYS_sched_getparam, -1, &mut 0), sys!(SYS_sched_getparam)]);
    note("prctl", [PR_SET_PDEATHSIG, PR_SET_DUMPABLE].map(|option| sys!(SYS_prctl, option, 99)));
    note("ambient", [0, 99].map(|it| sys!(SYS_prctl, PR_CAP_AMBIENT, PR_CAP_AMBIENT_LOWER, it)));
    note("capget", sys!(SYS_capget, &mut [0; 2], &mut [0; 6]));
    note("getrandom", sys!(SYS_getrandom, &mut 0, 4, -1));
    note("getitimer", [sys!(SYS_getitimer, 9, &mut [0; 8]), sys!(SYS_getitimer)]);
    note("execveat", sys!(SYS_execveat, AT_FDCWD, c"/proc/self/exe", 0, 0, AT_SYMLINK_NOFOLLOW));
}
