//! The table `[dns]`.

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Span};

use super::file::within;
use super::resolve::{Resolver, Result, check_host_name};
use crate::config::{Config, ConfigError, Dns, FaultKind, MACHINES_MAX};

const SECOND: Span = Span::from_secs(1);
const TTL_MAX: Span = Span::from_secs(600);

impl Resolver<'_> {
    pub(super) fn dns(&self, config: &Config) -> Result<Option<Dns>> {
        let Some(table) = &self.manifest.dns else {
            if self.manifest.faults.iter().flatten().any(|kind| *kind == FaultKind::Dns) {
                return Err(ConfigError::new("`dns` in `faults` has no effect").hint("add `[dns]`"));
            }
            return Ok(None);
        };
        let ttl = within(table.ttl.as_ref(), SECOND..=TTL_MAX, Dns::TTL)?;
        if let Some(written) = &table.ttl
            && !ttl.as_ns().is_multiple_of(SECOND.as_ns())
        {
            return written.refuse("expected whole seconds");
        }
        let mut names = BTreeMap::new();
        for (name, words) in &table.names {
            name.locate(check_host_name(name.get_ref()))?;
            if config.hosts().any(|(host, _)| host == name.get_ref()) {
                return name
                    .refuse(ConfigError::new("a machine has this name").hint("choose another"));
            }
            if words.is_empty() {
                return name.refuse("expected the kinds or machines that can serve this name");
            }
            if names.len() == usize::from(MACHINES_MAX) {
                return name.refuse(format!("at most {MACHINES_MAX} names can move"));
            }
            let lists: Vec<_> =
                words.iter().map(|word| self.select(word)).collect::<Result<_>>()?;
            let machines = lists.into_iter().flatten().map(NodeIndex::new);
            names.insert(name.get_ref().clone(), machines.collect());
        }
        Ok(Some(Dns { ttl, names }))
    }
}
