//! Events about files.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::ffi::CStr;

use crate::files::*;

probes!(life_of_a_file, moves, directories, flags_of_watches, reader_waits, unlinked_files);

fn watching(paths: &[&CStr], mask: u32) -> Result<File> {
    let instance = adopt(sys!(SYS_inotify_init1, IN_NONBLOCK)?);
    for path in paths {
        sys!(SYS_inotify_add_watch, &instance, *path, mask)?;
    }
    Ok(instance)
}

/// Prints the watch, the mask, whether there is a cookie, and the name of each event.
fn show(what: &str, mut instance: &File) {
    let mut buffer = [0; 4096];
    let (count, mut events) = (instance.read(&mut buffer).unwrap_or(0), Vec::new());
    let mut rest = &buffer[..count];
    while let ([watch, mask, cookie, length, ..], _) = rest.as_chunks() {
        let [watch, mask, cookie, length] =
            [*watch, *mask, *cookie, *length].map(u32::from_le_bytes);
        let name;
        (name, rest) = rest[16..].split_at(length as usize);
        let name = String::from_utf8_lossy(name).replace('\0', "");
        events.push(format!("{watch} {mask:#x} {} {name}", cookie != 0));
    }
    note(what, (count, events));
}

fn life_of_a_file() -> Result {
    let instance = watching(&[c"."], IN_ALL_EVENTS)?;
    create(c"a", 3, b'o')?.write_all(b"n")?;
    show("created", &instance);
    sys!(SYS_inotify_add_watch, &instance, c"a", IN_ALL_EVENTS)?;
    fs::read("a")?;
    show("read", &instance);
    let file = open(c"a", O_WRONLY | O_TRUNC)?;
    sys!(SYS_chmod, c"a", 0o600)?;
    show("truncated", &instance);
    fs::remove_file("a")?;
    show("removed", &instance);
    drop(file);
    show("closed", &instance);
    Ok(())
}

fn unlinked_files() -> Result {
    let mut file = create(c"a", 0, 0)?;
    let instances = [watching(&[c"."], IN_MODIFY)?, watching(&[c"."], IN_MODIFY | IN_EXCL_UNLINK)?];
    fs::remove_file("a")?;
    file.write_all(b"n")?;
    for instance in &instances {
        show("written", instance);
    }
    Ok(())
}

fn moves() -> Result {
    ["a", "b", "c"].iter().try_for_each(|name| fs::write(name, ""))?;
    let instance = watching(&[c".", c"a", c"b"], IN_ALL_EVENTS)?;
    fs::rename("a", "b")?;
    show("replaced", &instance);
    sys!(SYS_renameat2, AT_FDCWD, c"b", AT_FDCWD, c"c", RENAME_EXCHANGE)?;
    show("exchanged", &instance);
    fs::hard_link("c", "a name of 16 ...")?;
    show("linked", &instance);
    Ok(())
}

fn directories() -> Result {
    let instance = watching(&[c"."], IN_ALL_EVENTS)?;
    fs::create_dir("d")?;
    sys!(SYS_inotify_add_watch, &instance, c"d", IN_ALL_EVENTS)?;
    symlink("x", "d/link")?;
    fs::rename("d", "e")?;
    fs::remove_file("e/link")?;
    fs::remove_dir("e")?;
    show("events", &instance);
    Ok(())
}

fn flags_of_watches() -> Result {
    let (mut file, instance) = (create(c"a", 0, 0)?, watching(&[c"a", c"/usr"], IN_MODIFY)?);
    let masks = [
        0,
        IN_MODIFY | IN_ONLYDIR,
        IN_MODIFY | IN_MASK_CREATE,
        IN_ATTRIB | IN_MASK_ADD | IN_ONESHOT,
    ];
    note("added", masks.map(|mask| sys!(SYS_inotify_add_watch, &instance, c"a", mask)));
    file.write_all(b"n")?;
    note("removed", [1, 2].map(|watch| sys!(SYS_inotify_rm_watch, &instance, watch)));
    let mut unread = 0;
    sys!(SYS_ioctl, &instance, FIONREAD, &mut unread)?;
    note("small buffer", (unread, status((&instance).read(&mut [0; 8]))));
    show("events", &instance);
    note("empty", status((&instance).read(&mut [0; 99])));
    Ok(())
}

fn reader_waits() -> Result {
    let instance = watching(&[c"."], IN_CLOSE_WRITE)?;
    let mut wanted = pollfd { fd: (&instance).register() as i32, events: POLLIN, revents: 0 };
    note("before", sys!(SYS_poll, &mut wanted, 1, 0));
    let writer = std::thread::spawn(|| (0..2).try_for_each(|_| fs::write("a", "n")));
    note("after", sys!(SYS_poll, &mut wanted, 1, -1));
    writer.join().unwrap()?;
    sys!(SYS_fcntl, &instance, F_SETFL, 0)?;
    show("merged", &instance);
    Ok(())
}
