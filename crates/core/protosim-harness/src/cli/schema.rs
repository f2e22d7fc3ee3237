//! `schema`: prints the JSON Schema of scenario files, or of the records of `--format json`.
//!
//! Both are generated from the Rust types and their doc comments, for editors and for tools that
//! read the output. `Record` is never constructed: it only lists the types for the generator.

use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, ValueEnum, value_parser};
use protosim_engine::system::System;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::error::ErrorRecord;
use super::explore::ExploreRecord;
use super::mutate::MutateRecord;
use super::questions::VariantRecord;
use super::shrink::ShrinkRecord;
use super::{CliError, print};
use crate::report::json::{RunRecord, SweepRecord};
use crate::report::moment::MomentRecord;

/// A record that a command prints or writes. Its `kind` decides which fields it has. Later versions
/// may add fields.
#[derive(JsonSchema)]
#[schemars(untagged, rename = "record")]
#[expect(dead_code, clippy::large_enum_variant, reason = "only its schema is used")]
enum Record {
    Run(RunRecord),
    Sweep(SweepRecord),
    Explore(ExploreRecord<'static>),
    Mutate(MutateRecord),
    Shrink(ShrinkRecord),
    Moment(MomentRecord),
    Variant(VariantRecord),
    Error(ErrorRecord<'static>),
}

/// Generates the schema of a record that only one executable prints.
pub type RecordSchema = fn(&mut SchemaGenerator) -> Schema;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Subject {
    /// Scenario files.
    Scenario,
    /// The output of `--format json`.
    Records,
}

/// The subcommand, for an executable without file formats or records of its own.
#[must_use]
pub fn definition() -> Command {
    let subject = Arg::new("SUBJECT").required(true).value_parser(value_parser!(Subject));
    Command::new("schema").about("Print a JSON Schema").arg(subject.help("The format to describe"))
}

/// Runs the subcommand of [`definition`], given the `matches` of the whole command line.
///
/// # Errors
///
/// If stdout cannot be written.
pub fn execute(matches: &ArgMatches, system: &System) -> Result<ExitCode, CliError> {
    let matches = matches.subcommand_matches("schema").expect("the caller handles other commands");
    match matches.get_one("SUBJECT").expect("clap requires it") {
        Subject::Scenario => print(&scenario(system))?,
        Subject::Records => print(&records(&[], &[]))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// The schema of the scenario files of `system`.
#[must_use]
pub fn scenario(system: &System) -> String {
    format!("{:#}\n", crate::scenario::schema::schema(system))
}

/// The schema of the records of all shared subcommands, and of the executable's `own` records.
/// Each of the `additions` names a shared record, and has the fields that an extension adds to it.
#[must_use]
pub fn records(own: &[RecordSchema], additions: &[(&str, RecordSchema)]) -> String {
    let mut generator = SchemaGenerator::default();
    let own: Vec<_> = own.iter().map(|generate| generate(&mut generator).to_value()).collect();
    let additions: Vec<_> =
        additions.iter().map(|(name, generate)| (*name, generate(&mut generator))).collect();
    let mut schema = generator.into_root_schema_for::<Record>().to_value();
    schema["anyOf"].as_array_mut().expect("an untagged enum lists its variants").extend(own);
    for (name, added) in additions {
        let fields = added.as_value()["properties"].as_object().expect("it is a struct").clone();
        let record = schema["$defs"][name]["properties"].as_object_mut();
        record.expect("it names a shared record").extend(fields);
    }
    format!("{schema:#}\n")
}
