//! Reads the sizes, owners and modes of a service's `tmpfs` mounts, secrets and configs.

use super::model::{Mount, MountSource, Ownership, Tmpfs};
use super::yaml::Node;
use crate::Result;

/// Parses an item of `tmpfs`, which is `TARGET[:OPTIONS]`. Returns the target and its mount.
pub(super) fn short_tmpfs(item: &Node) -> Result<(&str, Mount)> {
    let text = item.text()?;
    let (target, options) = text.split_once(':').unwrap_or((text, ""));
    let mut tmpfs = Tmpfs::default();
    let mut is_read_only = false;
    for option in options.split(',') {
        let invalid = || {
            item.error(format!("invalid option `{option}`"))
                .hint("write options such as `size=64m,mode=1777,uid=999`")
        };
        let (key, value) = option.split_once('=').unwrap_or((option, ""));
        match key {
            // A share of the host's memory is no limit that a test could rely on.
            "size" if value.ends_with('%') => tmpfs.size = None,
            "size" => tmpfs.size = limit(bytes(value).ok_or_else(invalid)?),
            "mode" => {
                tmpfs.ownership.mode = Some(u32::from_str_radix(value, 8).map_err(|_| invalid())?);
            }
            "uid" => tmpfs.ownership.user = value.parse().map_err(|_| invalid())?,
            "gid" => tmpfs.ownership.group = value.parse().map_err(|_| invalid())?,
            "exec" | "noexec" => tmpfs.allows_exec = key == "exec",
            "ro" | "rw" => is_read_only = key == "ro",
            // The others, such as `nodev` and `noatime`, restrict nothing that is simulated.
            _ => {}
        }
    }
    Ok((target, Mount { source: MountSource::Memory(tmpfs), is_read_only }))
}

/// Reads the key `tmpfs` of a volume that is written as a mapping.
pub(super) fn long_tmpfs(options: &Node) -> Result<Tmpfs> {
    let size = options.read("size", size)?.flatten();
    Ok(Tmpfs { size, allows_exec: false, ownership: ownership(options)? })
}

/// Reads the keys `uid`, `gid` and `mode`.
pub(super) fn ownership(item: &Node) -> Result<Ownership> {
    Ok(Ownership {
        user: item.read("uid", Node::number)?.unwrap_or(0),
        group: item.read("gid", Node::number)?.unwrap_or(0),
        mode: item.read("mode", mode)?,
    })
}

/// A number has been converted to decimal digits. A string is always octal.
fn mode(node: &Node) -> Result<u32> {
    let text = node.text()?;
    let radix = if node.is_number { 10 } else { 8 };
    u32::from_str_radix(text.trim_start_matches("0o"), radix)
        .map_err(|_| node.error("invalid mode").hint("write an octal number such as 0440"))
}

/// Reads a size in bytes. Zero stands for the default.
pub(super) fn size(node: &Node) -> Result<Option<u64>> {
    let size = bytes(node.text()?);
    size.map(limit).ok_or_else(|| node.error("invalid size").hint("write a size such as `64m`"))
}

fn limit(size: u64) -> Option<u64> {
    (size != 0).then_some(size)
}

/// Parses `4096`, `64m` or `1.5GB`. All units are powers of 1024.
fn bytes(text: &str) -> Option<u64> {
    let text = text.to_lowercase();
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = text[number.len()..].trim_end_matches(['i', 'b']);
    let power = ["", "k", "m", "g", "t", "p"].iter().position(|known| *known == unit)?;
    let number = number.trim();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u64 = [whole, fraction].concat().parse().ok()?;
    let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    Some(digits.checked_mul(1 << (10 * power))? / scale)
}
