//! The mounts of a container, as `/proc/mounts` and `/proc/PID/mountinfo` list them.

use super::mount::Storage;
use super::status::{PROC, device_of};
use super::tree::{Ino, ROOT};
use crate::kernel::Kernel;

struct Row {
    device: u32,
    source: &'static str,
    target: String,
    kind: &'static str,
    /// The options of the mount, and those of its file system, each of which follows a comma.
    options: String,
    settings: String,
}

fn rows(kernel: &Kernel) -> Vec<Row> {
    let tree = &kernel.fs.tree;
    let row = |ino: Ino, source, kind| Row {
        device: device_of(tree[ino].volume),
        source,
        target: tree.display(ino).replace('\\', "\\134").replace(' ', "\\040"),
        kind,
        options: if tree[ino].is_read_only() { "ro" } else { "rw" }.to_owned(),
        settings: String::new(),
    };

    let mut rows = vec![row(ROOT, "overlay", "overlay")];
    for (target, kind) in [("/proc", "proc"), ("/sys", "sysfs")] {
        rows.push(Row {
            device: PROC,
            target: target.into(),
            options: "ro".into(),
            ..row(ROOT, kind, kind)
        });
    }
    // A later mount may have replaced an earlier one.
    for mount in kernel.fs.mounts.iter().filter(|mount| tree.get(mount.top).is_some()) {
        let Storage::Memory { size, allows_exec } = mount.storage else {
            rows.push(row(mount.top, "/dev/sda1", "ext4"));
            continue;
        };
        let mut tmpfs = row(mount.top, "tmpfs", "tmpfs");
        tmpfs.options += if allows_exec { ",nosuid,nodev" } else { ",nosuid,nodev,noexec" };
        tmpfs.settings.extend(size.map(|size| format!(",size={}k", size / 1024)));
        rows.push(tmpfs);
    }
    rows
}

/// `None` unless the machine is a container.
pub(super) fn mounts(kernel: &Kernel) -> Option<String> {
    kernel.config.image.as_ref()?;
    let mut text = String::new();
    for Row { source, target, kind, options, settings, .. } in rows(kernel) {
        text += &format!("{source} {target} {kind} {options},noatime{settings} 0 0\n");
    }
    Some(text)
}

/// `None` unless the machine is a container.
pub(super) fn mountinfo(kernel: &Kernel) -> Option<String> {
    kernel.config.image.as_ref()?;
    let mut text = String::new();
    for (id, Row { device, source, target, kind, options, settings }) in (1..).zip(rows(kernel)) {
        let device = format!("{}:{}", device >> 8, device & 0xff);
        text += &format!("{id} 1 {device} / {target} {options},noatime");
        text += &format!(" - {kind} {source} rw{settings}\n");
    }
    Some(text)
}
