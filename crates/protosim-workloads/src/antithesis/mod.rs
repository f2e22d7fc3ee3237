//! The workload that runs Antithesis test templates.
//!
//! A template is a directory of commands in the images of the servers. The prefix of each file name
//! says when that command may run.

mod agent;
mod composer;
mod role;
mod table;
mod workload;

pub(crate) use self::table::REGISTRATION;
