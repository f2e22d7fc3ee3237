//! A shrunk failure is still the same one, and its report names the cause.

mod common_mistakes;
mod connections;
mod durable;
mod endless;
mod late_request;
mod lost_write;
mod mutations;
mod needed_servers;
mod output;
mod redact;
mod repeated_request;
mod reported;
mod waiting;
