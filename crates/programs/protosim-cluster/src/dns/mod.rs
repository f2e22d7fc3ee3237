//! The name server of a cluster. Like that of a cloud, it is a part of each machine's link, so only
//! its own faults affect it.
//!
//! `zone` holds the records and the active DNS faults. `server` answers the queries of one machine
//! from them.

mod server;
mod zone;

pub(crate) use self::server::{NAME_SERVER, PORT, Queries};
pub(crate) use self::zone::{Zone, invalid_fault};
