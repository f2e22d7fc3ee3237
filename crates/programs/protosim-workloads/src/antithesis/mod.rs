//! The workload that runs Antithesis test templates.
//!
//! A template is a directory of commands in the images of the servers. The prefix of each file name
//! says when that command may run.
//!
//! `table` finds the templates, and `role` reads those prefixes. During a run, `composer` decides
//! which command starts when, `agent` runs it on its server, and `workload` connects both to the
//! simulation.

mod agent;
mod composer;
mod role;
mod table;
mod workload;

pub(crate) use self::table::REGISTRATION;
