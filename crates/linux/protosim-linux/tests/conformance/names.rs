//! Paths, directories, links and renames.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::ffi::{CStr, CString};

use crate::files::*;

probes!(
    open_file_outlives_its_name,
    hard_links,
    symbolic_links,
    loops_and_dangling_links,
    errors_of_paths,
    renames,
    renames_with_flags,
    directory_over_full_directory,
    descriptor_follows_its_directory,
    working_directory,
    temporary_file,
    listings,
    order_of_names_is_a_hash,
    own_process
);

fn rename(from: &CStr, to: &CStr, flags: u32) -> nix::Result<usize> {
    sys!(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, flags)
}

fn open_file_outlives_its_name() -> Result {
    let (replaced, mut removed) = (create(c"a", 3, b'o')?, create(c"b", 5, b'n')?);
    fs::rename("b", "a")?;
    note(
        "replaced",
        (replaced.read_at(&mut [0; 9], 0)?, replaced.metadata()?.nlink(), contents("a")),
    );
    fs::remove_file("a")?;
    removed.write_all(b"nn")?;
    note("removed", (status(removed.sync_all()), removed.metadata()?.len(), listing(".")?));
    Ok(())
}

fn hard_links() -> Result {
    let mut file = create(c"a", 3, b'o')?;
    fs::hard_link("a", "b")?;
    file.write_all(b"nn")?;
    note(
        "linked",
        (
            contents("b"),
            file.metadata()?.nlink(),
            fs::metadata("b")?.ino() == file.metadata()?.ino(),
        ),
    );
    let links = [(c"a", c"b"), (c".", c"c"), (c"x", c"c"), (c"a", c"c/"), (c"/dev/null", c"c")];
    note("errors", links.map(|(old, new)| sys!(SYS_link, old, new)));
    note("rename over itself", (rename(c"a", c"b", 0), listing(".")?));
    ["a", "b"].iter().try_for_each(fs::remove_file)?;
    note("links", file.metadata()?.nlink());
    Ok(())
}

fn symbolic_links() -> Result {
    fs::create_dir_all("d/e")?;
    create(c"d/a", 3, b'o')?;
    symlink("a", "d/relative")?;
    symlink(fs::canonicalize("d/a")?, "absolute")?;
    symlink("d/e", "deep")?;
    note("followed", ["d/relative", "absolute", "deep/../a"].map(contents));
    note("itself", (fs::read_link("d/relative")?, fs::symlink_metadata("deep")?.len()));
    note("slash", (fs::symlink_metadata("deep/")?.is_dir(), sys!(SYS_rmdir, c"deep/")));
    note(
        "opened",
        [O_NOFOLLOW, O_NOFOLLOW | O_PATH, O_CREAT | O_EXCL].map(|it| status(open(c"absolute", it))),
    );
    let (link, mut buffer) = (open(c"deep", O_PATH | O_NOFOLLOW)?, [0_u8; 2]);
    note("readlink", [c"deep", c"d", c""].map(|path| sys!(SYS_readlink, path, &mut buffer, 2)));
    note("of a descriptor", (sys!(SYS_readlinkat, &link, c"", &mut buffer, 2), buffer));
    fs::remove_file("absolute")?;
    note("target stays", contents("d/a"));
    Ok(())
}

fn loops_and_dangling_links() -> Result {
    symlink("loop", "loop")?;
    symlink("missing", "dangling")?;
    note("open", [c"loop", c"loop/a", c"dangling"].map(|path| status(open(path, O_RDONLY))));
    note("make", [sys!(SYS_mkdir, c"dangling", 0o755), sys!(SYS_symlink, c"", c"empty")]);
    create(c"dangling", 3, b'n')?;
    note("created", contents("missing"));
    Ok(())
}

fn errors_of_paths() -> Result {
    let long = CString::new("k".repeat(256))?;
    for path in
        [c"", c"a", c"a/", c"a/b", c"a/..", c"d", c"d/", c"d/.", c"d/e/..", c"x/", c"x/y", &long]
    {
        let reset = || {
            fs::create_dir_all("d/e").and_then(|()| create(c"a", 1, b'o')).unwrap();
            fs::remove_dir("x").ok();
        };
        let opens = [O_RDONLY, O_WRONLY, O_DIRECTORY, O_CREAT | O_RDWR, O_CREAT | O_EXCL, O_CREAT];
        let calls = [SYS_mkdir, SYS_rmdir, SYS_unlink];
        let opens = opens.map(|flags| (reset(), status(open(path, flags))).1);
        let calls = calls.map(|call| (reset(), sys!(call, path, 0o755)).1);
        println!("{:.9}: {opens:?} {calls:?}", path.to_string_lossy());
    }
    note("read a directory", status(fs::read("d")));
    note(
        "start",
        [-1, (&create(c"a", 0, 0)?).register() as i32].map(|it| sys!(SYS_openat, it, c"b", 0)),
    );
    Ok(())
}

fn renames() -> Result {
    ["d/inner", "empty"].iter().try_for_each(fs::create_dir_all)?;
    create(c"f", 1, b'o')?;
    for (from, to) in [
        (c"f", c"d"),
        (c"d", c"f"),
        (c"d", c"d/inner/e"),
        (c"d/inner", c"d"),
        (c"x", c"y"),
        (c"f", c"g/"),
        (c".", c"g"),
        (c"f", c"f"),
        (c"f", c"/dev/shm/f"),
        (c"d/", c"empty/"),
    ] {
        println!("{from:?} to {to:?}: {:?}", rename(from, to, 0));
    }
    note("names", (listing(".")?, listing("empty")?));
    Ok(())
}

fn renames_with_flags() -> Result {
    create(c"a", 3, b'o')?;
    fs::create_dir("d")?;
    note("no replace", [c"d", c"b"].map(|to| rename(c"a", to, RENAME_NOREPLACE)));
    note("exchange", [c"x", c"d"].map(|to| rename(c"b", to, RENAME_EXCHANGE)));
    note("both", rename(c"b", c"d", RENAME_EXCHANGE | RENAME_NOREPLACE));
    note("result", [contents("b"), contents("d")]);
    Ok(())
}

fn directory_over_full_directory() -> Result {
    on_ext4("Err(ENOTEMPTY), 4 links", || {
        ["d", "full/inner"].iter().try_for_each(fs::create_dir_all)?;
        Ok(format!("{:?}, {} links", rename(c"d", c"full", 0), fs::metadata(".")?.nlink()))
    })
}

fn descriptor_follows_its_directory() -> Result {
    ["d", "e"].iter().try_for_each(fs::create_dir)?;
    let directory = open(c"d", O_PATH)?;
    fs::rename("d", "e/moved")?;
    sys!(SYS_mkdirat, &directory, c"../beside", 0o755)?;
    adopt(sys!(SYS_openat, &directory, c"a", O_CREAT, 0o644)?);
    note("names", (listing("e")?, listing("e/moved")?));
    sys!(SYS_unlinkat, &directory, c"a", 0)?;
    fs::remove_dir("e/moved")?;
    note("removed", sys!(SYS_openat, &directory, c"a", O_CREAT, 0o644));
    Ok(())
}

fn working_directory() -> Result {
    let (start, path) = (open(c".", O_RDONLY)?, std::env::current_dir()?);
    fs::create_dir("d")?;
    create(c"d/a", 3, b'o')?;
    note("chdir", [c"x", c"d/a", c"d"].map(|path| sys!(SYS_chdir, path)));
    fs::rename("../d", "../e")?;
    note("renamed", (std::env::current_dir()? == path.join("e"), contents("a")));
    note("small buffer", sys!(SYS_getcwd, &mut [0_u8; 2], 2));
    fs::remove_dir_all("../e")?;
    note("removed", (sys!(SYS_getcwd, &mut [0_u8; 999], 999), status(create(c"a", 0, 0))));
    sys!(SYS_fchdir, &start)?;
    note("back", std::env::current_dir()? == path);
    Ok(())
}

fn temporary_file() -> Result {
    on_ext4(r#"[Err(ENOENT), Ok(0)], ["a"], 3n, Err(EINVAL)"#, || {
        let link = |flags| {
            let mut file = open(c".", O_TMPFILE | O_RDWR | flags)?;
            file.write_all(b"nnn").unwrap();
            let path = CString::new(format!("/proc/self/fd/{}", (&file).register())).unwrap();
            sys!(SYS_linkat, AT_FDCWD, &*path, AT_FDCWD, c"a", AT_SYMLINK_FOLLOW)
        };
        let (links, read_only) = ([O_EXCL, 0].map(link), status(open(c".", O_TMPFILE)));
        Ok(format!("{links:?}, {:?}, {}, {read_only:?}", listing(".")?, contents("a")))
    })
}

fn listings() -> Result {
    fs::create_dir("d")?;
    symlink("d", "link")?;
    sys!(SYS_mknod, c"fifo", S_IFIFO | 0o644)?;
    let mut entries: Vec<_> = fs::read_dir(".")?.flatten().collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let number = std::os::unix::fs::DirEntryExt::ino(&entry);
        let (kind, metadata) = (entry.file_type()?, entry.metadata()?);
        note("entry", (entry.file_name(), kind == metadata.file_type(), number == metadata.ino()));
    }
    let (directory, mut buffer) = (open(c"d", O_RDONLY)?, [0_u8; 999]);
    note("sizes", [8, 999, 999].map(|size| sys!(SYS_getdents64, &directory, &mut buffer, size)));
    #[cfg(target_arch = "x86_64")]
    {
        let size = sys!(SYS_getdents, &open(c"d", O_RDONLY)?, &mut buffer, 999);
        note("old format: size, first letter and type", (size, buffer[18], buffer[23]));
    }
    (0..1500).try_for_each(|number| fs::write(format!("d/{number:030}"), ""))?;
    let removed = fs::read_dir("d")?.map(|entry| fs::remove_file(entry?.path()));
    note("removed while listing", (removed.collect::<Result<Vec<_>>>()?.len(), listing("d")?));
    Ok(())
}

fn order_of_names_is_a_hash() -> Result {
    on_ext4("sorted: false, stable: true", || {
        (0..20).try_for_each(|number| fs::write(format!("{number:04}.log"), ""))?;
        let list = || Vec::from_iter(fs::read_dir(".").unwrap().flatten().map(|it| it.file_name()));
        Ok(format!("sorted: {}, stable: {}", list().is_sorted(), list() == list()))
    })
}

fn own_process() -> Result {
    let (file, here) = (create(c"a", 3, b'o')?, std::env::current_dir()?);
    let link = format!("/dev/fd/{}", (&file).register());
    note("cwd", fs::read_link("/proc/self/cwd")? == here);
    note("exe", fs::read_link("/proc/self/exe")?);
    note("task", listing("/proc/self/task")? == [std::process::id().to_string()]);
    fs::remove_file("a")?;
    note("fd", (fs::read_link(&link)?.strip_prefix(&here), contents(&link)));
    note("thread", fs::read_to_string("/proc/thread-self/comm")?);
    note("up", fs::canonicalize("/proc/self/task/../../../usr/bin/..")?);
    Ok(())
}
