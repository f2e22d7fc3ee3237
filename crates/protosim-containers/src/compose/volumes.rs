//! All that a service mounts: volumes, paths of the host, `tmpfs`, secrets and configs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::keys;
use super::model::{Mount, MountSource};
use super::variables::Variables;
use super::yaml::{Node, Value, clean};
use crate::Result;

/// What these have on the host is not a part of any simulation.
const SPECIAL: [&str; 3] = ["/dev", "/proc", "/sys"];

pub(super) fn read(
    service: &Node,
    top: &Node,
    variables: &Variables,
) -> Result<BTreeMap<String, Mount>> {
    let mut mounts = BTreeMap::new();
    let mut add = |directory: &str, target: &str, mount| {
        mounts.insert(clean(&Path::new(directory).join(target)).display().to_string(), mount);
    };
    for item in service.list("volumes") {
        let (target, mount) =
            if let Value::Text(_) = item.value { short(item, top) } else { long(item, top) }?;
        add("/", target, mount);
    }
    for text in service.strings("tmpfs")? {
        let target = text.split(':').next().unwrap_or_default();
        add("/", target, Mount { source: MountSource::Memory, is_read_only: false });
    }
    for (section, directory) in [("secrets", "/run/secrets"), ("configs", "/")] {
        for item in service.list(section) {
            let name = item.get("source").unwrap_or(item).text()?;
            let source = contents(definition(top, section, name, item)?, variables)?;
            add(
                directory,
                item.read("target", Node::text)?.unwrap_or(name),
                Mount { source, is_read_only: true },
            );
        }
    }
    Ok(mounts)
}

/// The entry of a top-level section that `user` refers to.
pub(super) fn definition<'a>(
    top: &'a Node,
    section: &str,
    name: &str,
    user: &Node,
) -> Result<&'a Node> {
    top.table(section)?.get(name).ok_or_else(|| {
        user.error(format!("`{name}` is not defined"))
            .hint(format!("add it to the top-level `{section}`"))
    })
}

/// `[SOURCE:]TARGET[:OPTIONS]`.
fn short<'a>(item: &'a Node, top: &Node) -> Result<(&'a str, Mount)> {
    let parts: Vec<_> = item.text()?.split(':').collect();
    let has = |option| parts.get(2).is_some_and(|all| all.split(',').any(|it| it == option));
    let (target, source) = match *parts {
        _ if parts.contains(&"") || parts.len() > 3 => {
            return Err(item
                .error("invalid volume")
                .hint("write SOURCE:TARGET, and set its variables"));
        }
        [path, target, ..] if path.starts_with(['.', '/', '~']) => {
            (target, bind(item, item.absolute(path))?)
        }
        [name, target, ..] => (target, volume(item, top, name, "", !has("nocopy"))?),
        _ => (parts[0], MountSource::Volume { name: None, copies: true }),
    };
    Ok((target, Mount { source, is_read_only: has("ro") }))
}

fn long<'a>(item: &'a Node, top: &Node) -> Result<(&'a str, Mount)> {
    keys::check(item, "bind consistency image read_only source target tmpfs type volume")?;
    let (kind, options) = (item.require("type")?, item.get("volume").cloned().unwrap_or_default());
    let copies = !options.has("nocopy")?;
    let source = match (kind.text()?, item.read("source", Node::text)?) {
        ("bind", _) => bind(item, item.require("source")?.path()?)?,
        ("volume", None) => MountSource::Volume { name: None, copies },
        ("volume", Some(name)) => volume(
            item,
            top,
            name,
            options.read("subpath", Node::text)?.unwrap_or_default(),
            copies,
        )?,
        ("tmpfs", _) => MountSource::Memory,
        _ => return Err(keys::not_simulated(kind, "this type", "use `volume`, `bind` or `tmpfs`")),
    };
    Ok((item.require("target")?.text()?, Mount { source, is_read_only: item.has("read_only")? }))
}

fn volume(item: &Node, top: &Node, name: &str, subpath: &str, copies: bool) -> Result<MountSource> {
    let volume = definition(top, "volumes", name, item)?;
    let remedy = "use a plain volume, or bind a directory";
    if let Some(driver) = volume.get("driver")
        && driver.text()? != "local"
    {
        return Err(keys::not_simulated(driver, "this driver", remedy));
    }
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

fn bind(item: &Node, path: PathBuf) -> Result<MountSource> {
    let is_special = path.extension().is_some_and(|extension| extension == "sock")
        || SPECIAL.iter().any(|special| path.starts_with(special))
        || path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir());
    if is_special {
        let what = format!("access to {} of the host", path.display());
        return Err(keys::not_simulated(item, &what, "remove this volume, or this service"));
    }
    Ok(MountSource::Bind(path))
}

/// The file of a secret or a config.
fn contents(definition: &Node, variables: &Variables) -> Result<MountSource> {
    if let Some(file) = definition.get("file") {
        let path = Some(file.path()?).filter(|path| path.exists());
        bind(file, path.ok_or_else(|| file.error("there is no such file").hint("create it"))?)
    } else if let Some(name) = definition.get("environment") {
        let value = variables.get(name.text()?).cloned().map(MountSource::Text);
        value.ok_or_else(|| {
            name.error("this variable is not set").hint("export it, or add it to `.env`")
        })
    } else if let Some(content) = definition.get("content") {
        content.string().map(MountSource::Text)
    } else {
        Err(keys::not_simulated(definition, "an external secret or config", "give it a `file`"))
    }
}
