//! Users, groups and capabilities. These probes start as root, so they run only if the test does.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::os::unix::net::UnixStream;
use std::process::Command;

use crate::files::*;

probes![transitions, modes, owners, capabilities, programs, other_processes];

const CAPABILITY_VERSION: u32 = 0x2008_0522;

/// What root has in any container: `CHOWN` to `SETPCAP`, but not `DAC_READ_SEARCH`.
const COMMON: u32 = 0x1fb;

/// The IDs, and the effective and permitted capabilities.
fn state() -> Result<String> {
    let mut sets = [0_u32; 6];
    sys!(SYS_capget, &mut [CAPABILITY_VERSION, 0], &mut sets)?;
    let text = fs::read_to_string("/proc/self/status")?;
    let ids: String = text
        .lines()
        .filter(|line| line[1..].starts_with("id:") && !line.starts_with('P'))
        .collect();
    Ok(format!("{ids} {:x} {:x}", sets[0] & COMMON, sets[1] & COMMON))
}

/// Runs as a user whose groups are the one with the same number, and 50.
fn as_user(id: u32, function: impl FnOnce() -> Result) -> Result {
    in_child(|| {
        sys!(SYS_setgroups, 1, &mut [50_u32])?;
        sys!(SYS_setgid, id)?;
        sys!(SYS_setuid, id)?;
        function()
    })
}

fn attributes(path: &str) -> Result<String> {
    fs::metadata(path).map(|it| format!("{}:{} {:o}", it.uid(), it.gid(), it.mode()))
}

fn transitions() -> Result {
    let calls: [(i64, [i32; 3]); 11] = [
        (SYS_setuid, [0; 3]),
        (SYS_setuid, [7; 3]),
        (SYS_setuid, [-1; 3]),
        (SYS_setgid, [7; 3]),
        (SYS_setreuid, [-1, 7, 0]),
        (SYS_setreuid, [7, 0, 0]),
        (SYS_setreuid, [9, -1, 0]),
        (SYS_setresuid, [8, 7, 9]),
        (SYS_setresuid, [-1, 0, -1]),
        (SYS_setregid, [-1, 8, 0]),
        (SYS_setfsuid, [9; 3]),
    ];
    for pair in calls.into_iter().flat_map(|first| calls.map(|second| [first, second])) {
        in_child(|| {
            let results = pair.map(|(call, ids)| raw(call, &ids.map(Argument::register)));
            note("calls", (pair, results, state()?));
            Ok(())
        })?;
    }
    as_user(7, || {
        let mut groups = [0_u32; 2];
        note("groups", (sys!(SYS_getgroups, 2, &mut groups), groups, sys!(SYS_setgroups, 0, 0)));
        Ok(())
    })
}

fn modes() -> Result {
    sys!(SYS_chmod, c".", 0o755)?;
    create(c"file", 1, b'o')?;
    for (group, mode) in [(8, 0), (8, 0o421), (8, 0o077), (50, 0o607), (50, 0o060)] {
        sys!(SYS_chown, c"file", 7, group)?;
        sys!(SYS_chmod, c"file", mode)?;
        for user in [0, 7, 8, 9] {
            as_user(user, || {
                let access = [R_OK, W_OK, X_OK].map(|wanted| sys!(SYS_access, c"file", wanted));
                let times =
                    [sys!(SYS_utime, c"file", 0), sys!(SYS_utime, c"file", &mut [1_u64; 2])];
                note("access", (user, mode, access, times, status(open(c"file", O_RDWR))));
                Ok(())
            })?;
        }
    }
    sys!(SYS_setresuid, -1, 7, -1)?;
    note(
        "real and effective",
        [0, AT_EACCESS].map(|flags| sys!(SYS_faccessat2, AT_FDCWD, c"file", R_OK, flags)),
    );
    Ok(())
}

fn owners() -> Result {
    sys!(SYS_umask, 0o022)?;
    sys!(SYS_chown, c".", 0, 60)?;
    sys!(SYS_chmod, c".", 0o3777)?;
    as_user(7, || {
        create(c"file", 0, 0)?;
        fs::create_dir("directory")?;
        note("inherited", attributes("directory")?);
        for [user, group] in [[8, -1], [-1, 8], [7, 50], [-1, -1]] {
            note("chmod", (sys!(SYS_chmod, c"file", 0o6755), attributes("file")?));
            note("chown", (sys!(SYS_chown, c"file", user, group), attributes("file")?));
        }
        Ok(())
    })?;
    as_user(8, || {
        create(c"own", 0, 0)?;
        note("of another user", [sys!(SYS_chmod, c"file", 0), sys!(SYS_chown, c"file", -1, 8)]);
        note(
            "sticky",
            [
                sys!(SYS_unlink, c"file"),
                sys!(SYS_rename, c"own", c"file"),
                sys!(SYS_unlink, c"own"),
            ],
        );
        note("not writable", sys!(SYS_mkdir, c"directory/inner", 0o777));
        Ok(())
    })?;
    note("root", sys!(SYS_unlink, c"file"));
    Ok(())
}

fn capabilities() -> Result {
    let set = |[effective, permitted, inheritable]: [u32; 3]| {
        sys!(
            SYS_capset,
            &mut [CAPABILITY_VERSION, 0],
            &mut [effective, permitted, inheritable, 0, 0, 0]
        )
    };
    note(
        "bounding",
        [PR_CAPBSET_READ, PR_CAPBSET_DROP, PR_CAPBSET_READ].map(|it| sys!(SYS_prctl, it, 1)),
    );
    sys!(SYS_prctl, PR_SET_KEEPCAPS, 1)?;
    sys!(SYS_setuid, 7)?;
    note("kept", (state()?, sys!(SYS_prctl, PR_CAPBSET_DROP, 0)));
    for sets in [[3, 1, 0], [1, 3, 2], [1, 9, 1], [1, 3, 1]] {
        let result = set(sets);
        note(
            "capset",
            (result, sys!(SYS_prctl, PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, 0), state()?),
        );
    }
    Command::new("grep").args(["^Cap[IPEA]", "/proc/self/status"]).status().map(drop)
}

fn programs() -> Result {
    sys!(SYS_chmod, c".", 0o755)?;
    fs::copy("/bin/grep", "grep")?;
    sys!(SYS_chown, c"grep", 8, 9)?;
    sys!(SYS_chmod, c"grep", 0o6755)?;
    as_user(7, || {
        let show = || Command::new("./grep").args(["^[UG]id", "/proc/self/status"]).status();
        show()?;
        sys!(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1)?;
        show().map(drop)
    })
}

fn other_processes() -> Result {
    as_user(7, || {
        let parent = sys!(SYS_getppid)?;
        note("signals", [sys!(SYS_kill, parent, 0), sys!(SYS_tgkill, parent, parent, 0)]);
        let (socket, mut peer) = (UnixStream::pair()?.0, [0_u32; 3]);
        sys!(
            SYS_getsockopt,
            std::os::fd::AsRawFd::as_raw_fd(&socket),
            SOL_SOCKET,
            SO_PEERCRED,
            &mut peer,
            &mut 12_u32
        )?;
        note("peer", &peer[1..]);
        Ok(())
    })
}
