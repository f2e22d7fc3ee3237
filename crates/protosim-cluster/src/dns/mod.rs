//! The name server of a cluster. Like that of a cloud, it is a part of each machine's link, so only
//! its own faults affect it.

mod server;
mod zone;

pub(crate) use self::server::{NAME_SERVER, PORT, Queries};
pub(crate) use self::zone::{Zone, invalid_fault};
