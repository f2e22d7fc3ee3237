//! Reads the mounts of a Compose service: volumes, bind mounts, `tmpfs`, secrets and configs.
//!
//! `document` is the whole merged file. Its top-level sections define the names that services use.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::limits::{self, COUNT_MAX, EXPANDED_BYTES_MAX};
use super::model::{Mount, MountSource, Ownership, Tmpfs};
use super::variables::Variables;
use super::yaml::{Node, Value, clean};
use super::{keys, mount_options};
use crate::Result;

/// The directories that cannot be bind-mounted, because they would expose the host's kernel to the
/// simulation.
const KERNEL_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The mounts by their absolute paths in the container. Of two with the same path, the last wins.
pub(super) fn read(
    service: &Node,
    document: &Node,
    variables: &Variables,
) -> Result<BTreeMap<String, Mount>> {
    let items = ["volumes", "tmpfs", "secrets", "configs"].map(|key| service.list(key));
    if let Some(excess) = items.into_iter().flatten().nth(COUNT_MAX) {
        return Err(excess.location.locate(limits::exceeded("the number of mounts", COUNT_MAX)));
    }

    let mut mounts = BTreeMap::new();
    let mut add = |directory: &str, target: &str, mount| {
        mounts.insert(clean(&Path::new(directory).join(target)).display().to_string(), mount);
    };

    if let Some(size) = service.read("shm_size", mount_options::size)?.flatten() {
        let source = MountSource::Memory(Tmpfs { size: Some(size), ..Tmpfs::default() });
        add("/", "/dev/shm", Mount { source, is_read_only: false });
    }
    for item in service.list("volumes") {
        let (target, mount) = if let Value::Text(_) = item.value {
            short_syntax(item, document)
        } else {
            long_syntax(item, document)
        }?;
        add("/", target, mount);
    }
    for item in service.list("tmpfs") {
        let (target, mount) = mount_options::short_tmpfs(item)?;
        add("/", target, mount);
    }
    let mut size = 0;
    for (section, directory) in [("secrets", "/run/secrets"), ("configs", "/")] {
        for item in service.list(section) {
            let name = item.get("source").unwrap_or(item).text()?;
            let ownership = mount_options::ownership(item)?;
            let source =
                contents(definition(document, section, name, item)?, ownership, variables)?;
            let target = item.read("target", Node::text)?.unwrap_or(name);
            let mount = Mount { source, is_read_only: true };
            size += mount.size();
            if size > EXPANDED_BYTES_MAX {
                let error =
                    limits::exceeded_bytes("the content of these files", EXPANDED_BYTES_MAX);
                return Err(item.location.locate(error.hint("give large ones a `file`")));
            }
            add(directory, target, mount);
        }
    }
    Ok(mounts)
}

/// The entry of a top-level section that `reference` refers to.
pub(super) fn definition<'a>(
    document: &'a Node,
    section: &str,
    name: &str,
    reference: &Node,
) -> Result<&'a Node> {
    document.table(section)?.get(name).ok_or_else(|| {
        reference
            .error(format!("`{name}` is not defined"))
            .hint(format!("add it to the top-level `{section}`"))
    })
}

/// Parses `[SOURCE:]TARGET[:OPTIONS]`. Returns the target and its mount.
fn short_syntax<'a>(item: &'a Node, document: &Node) -> Result<(&'a str, Mount)> {
    let parts: Vec<_> = item.text()?.split(':').collect();
    if parts.contains(&"") || parts.len() > 3 {
        let error = item.error("invalid volume");
        return Err(error.hint("write SOURCE:TARGET, and set its variables"));
    }

    let options = parts.get(2).copied().unwrap_or_default();
    let has_option = |wanted| options.split(',').any(|option| option == wanted);
    let (target, source) = match *parts {
        [path, target, ..] if path.starts_with(['.', '/', '~']) => {
            (target, bind(item, item.absolute(path))?)
        }
        [name, target, ..] => (target, volume(item, document, name, "", !has_option("nocopy"))?),
        _ => (parts[0], MountSource::Volume { name: None, copies: true }),
    };
    let access = options.split(',').rfind(|option| ["ro", "rw"].contains(option));
    Ok((target, Mount { source, is_read_only: access == Some("ro") }))
}

/// Reads a volume that is written as a mapping. Returns the target and its mount.
fn long_syntax<'a>(item: &'a Node, document: &Node) -> Result<(&'a str, Mount)> {
    keys::allow_only(item, "bind consistency image read_only source target tmpfs type volume")?;
    let kind = item.require("type")?;
    let options = item.get("volume").cloned().unwrap_or_default();
    let copies = !options.is_true("nocopy")?;
    let source = match (kind.text()?, item.read("source", Node::text)?) {
        ("bind", _) => bind(item, item.require("source")?.path()?)?,
        ("volume", None | Some("")) => MountSource::Volume { name: None, copies },
        ("volume", Some(name)) => {
            let subpath = options.read("subpath", Node::text)?.unwrap_or_default();
            volume(item, document, name, subpath, copies)?
        }
        ("tmpfs", _) => {
            MountSource::Memory(item.read("tmpfs", mount_options::long_tmpfs)?.unwrap_or_default())
        }
        _ => return Err(keys::not_simulated(kind, "this type", "use `volume`, `bind` or `tmpfs`")),
    };
    Ok((
        item.require("target")?.text()?,
        Mount { source, is_read_only: item.is_true("read_only")? },
    ))
}

/// Resolves a named volume. `copies` says whether it starts with the image's files.
fn volume(
    item: &Node,
    document: &Node,
    name: &str,
    subpath: &str,
    copies: bool,
) -> Result<MountSource> {
    let volume = definition(document, "volumes", name, item)?;
    let remedy = "use a plain volume, or bind a directory";
    if let Some(driver) = volume.get("driver")
        && driver.text()? != "local"
    {
        return Err(keys::not_simulated(driver, "this driver", remedy));
    }

    // Two entries with one `name` are the same volume. The last key stands for both.
    let mut name = name;
    if let Some(shared) = volume.read("name", Node::text)? {
        for (key, other) in document.table("volumes")? {
            if other.read("name", Node::text)? == Some(shared) {
                name = key;
            }
        }
    }
    // The local driver passes its options to `mount`, so a named volume can be a bind mount.
    match volume.get("driver_opts") {
        Some(options) if options.strings("o")?.concat().contains("bind") => {
            bind(item, options.require("device")?.path()?.join(subpath))
        }
        Some(options) if options.strings("type")? != ["tmpfs"] => {
            Err(keys::not_simulated(options, "this kind of volume", remedy))
        }
        _ => Ok(MountSource::Volume {
            name: Some(clean(&Path::new(name).join(subpath)).display().to_string()),
            copies,
        }),
    }
}

/// A bind mount of an ordinary file or directory. Sockets and devices lead out of the simulation.
fn bind(item: &Node, path: PathBuf) -> Result<MountSource> {
    // This is the usual way to hide a file of an image.
    if path == Path::new("/dev/null") {
        return Ok(MountSource::Text(
            String::new(),
            Ownership { mode: Some(0o666), ..Ownership::default() },
        ));
    }
    let is_special = path.extension().is_some_and(|extension| extension == "sock")
        || KERNEL_DIRECTORIES.iter().any(|special| path.starts_with(special))
        || path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir());
    if is_special {
        let what = format!("access to {} of the host", path.display());
        return Err(keys::not_simulated(item, &what, "remove this volume, or this service"));
    }
    Ok(MountSource::Bind(path))
}

/// The file of a secret or a config. As in Compose, a `file` keeps its own owner and mode.
pub(super) fn contents(
    definition: &Node,
    ownership: Ownership,
    variables: &Variables,
) -> Result<MountSource> {
    if let Some(file) = definition.get("file") {
        let path = file.path()?;
        if !path.exists() {
            return Err(file.error("there is no such file").hint("create it"));
        }
        bind(file, path)
    } else if let Some(name) = definition.get("environment") {
        let value =
            variables.get(name.text()?).map(|text| MountSource::Text(text.clone(), ownership));
        value.ok_or_else(|| {
            name.error("this variable is not set").hint("export it, or add it to `.env`")
        })
    } else if let Some(content) = definition.get("content") {
        Ok(MountSource::Text(content.string()?, ownership))
    } else {
        Err(keys::not_simulated(definition, "an external secret or config", "give it a `file`"))
    }
}
