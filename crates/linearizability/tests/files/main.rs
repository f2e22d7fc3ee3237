//! Histories from files.

mod readers;
