//! `/data` is a device of its own, and a mapped file may be larger than the disk, because only its
//! used pages count. The tests make the calls of a `Guest`, a process without a real program.

use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::guest::Guest;

#[test]
fn huge_mapped_file_keeps_only_its_used_pages() {
    const SIZE: u64 = 1 << 43;
    let mut guest = Guest::new(0);
    let file = guest.open("a", 0);
    guest.call(Sysno::ftruncate, &[file, SIZE]);
    guest.call(Sysno::mmap, &[0, SIZE, 3, 1, file]);
    guest.store(SIZE / 2, 4096, b'n');
    let before = guest.machine.fork().files();
    guest.call(Sysno::fsync, &[file]);
    guest.lose_power(0);
    for files in [before, guest.machine.files()] {
        let (_, image) = files.iter().find(|(path, _)| path == "/data/a").unwrap();
        assert_eq!(image.size(), SIZE);
        assert!(image.parts().eq([(SIZE / 2, &[b'n'; 4096][..])]));
    }
}

#[test]
fn data_is_a_device_of_its_own() {
    let mut guest = Guest::new(0);
    let (paths, status) = (["/tmp/a", "/data/a"], guest.place(2, &[]));
    let [root, data] = paths.map(|path| {
        guest.open(path, 0);
        guest.name(Sysno::stat, &[path], &[status]);
        guest.word_at(status)
    });
    assert_ne!(root, data);
    let paths = [guest.place(0, paths[0].as_bytes()), guest.place(1, paths[1].as_bytes())];
    assert_eq!(guest.try_call(Sysno::rename, &paths), Err(Errno::EXDEV));
}
