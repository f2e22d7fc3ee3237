//! Histories from files.

mod foreign;
mod readers;
