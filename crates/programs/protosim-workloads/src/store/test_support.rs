//! Builds the settings of a store for unit tests.

use protosim_engine::engine::{NodeIndex, Span};

use super::settings::{Durability, Store, Transport};
use super::templates::Templates;

/// A store without templates, whose writes must survive from the age `durable_after` on.
pub(super) fn store(durable_after: Option<Span>) -> Store {
    Store {
        primary: NodeIndex::new(0),
        has_backup: false,
        settle: Span::ZERO,
        pause: Span::ZERO,
        templates: Templates::default(),
        sequences: 2,
        bulk_commands: 0,
        dump: Vec::new(),
        masks: Vec::new(),
        durability: durable_after.map(|age| Durability { age: Some(age) }),
        transport: Transport::Driver,
    }
}
