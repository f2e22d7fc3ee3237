//! Adds the machine's extra certificate authority (CA) to each CA bundle that a program reads.
//!
//! Many SDKs ship their own copy of the public roots, and ignore both the system's store and all
//! variables. So a bundle is recognized by its contents when it is opened, wherever it is. The
//! program gets a longer copy in memory, and the file itself never changes.

use super::file::File;
use super::tree::{Kind, ROOT, Volume};
use super::{Node, host, mapping, permissions};
use crate::abi::*;
use crate::call::Call;

const SUFFIXES: [&[u8]; 3] = [b".pem", b".crt", b"cacerts.txt"];

/// A file with fewer certificates is a server's chain or a private CA, and must stay as it is.
const CERTIFICATES_MIN: usize = 10;

/// The node that replaces one which is opened with `flags`, if that is a bundle.
pub(super) fn extended(call: &mut Call<'_>, name: &[u8], node: &Node, flags: u32) -> Option<Node> {
    let extra = call.kernel.config.extra_ca?;
    let only_reads = flags & (O_ACCMODE | O_TRUNC) == O_RDONLY;
    if !only_reads || !SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
        return None;
    }
    let text = String::from_utf8(contents(call, node)?).ok()?;
    text.matches("-----BEGIN CERTIFICATE-----").nth(CERTIFICATES_MIN - 1)?;
    // A program may have copied a bundle.
    if text.ends_with(extra) {
        return None;
    }

    let file = File::with(format!("{text}\n{extra}").as_bytes());
    let ino = permissions::create(call, ROOT, name, Kind::File(file), 0o644);
    call.kernel.fs.tree[ino].volume = Volume::Memory(None);
    Some(Node::Own(ino))
}

fn contents(call: &mut Call<'_>, node: &Node) -> Option<Vec<u8>> {
    if let Node::Host(path) = node {
        return host::read(call.platform, path, 0, usize::MAX).ok();
    }
    let tree = &call.kernel.fs.tree;
    let file = tree.file(tree.regular(node)?);
    match &file.host_path {
        Some(path) => host::read(call.platform, path, 0, usize::MAX).ok(),
        None => Some(mapping::snapshot(call.platform, file).to_vec()),
    }
}
