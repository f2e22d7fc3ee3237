//! The JSON Schema of `protosim.toml`, for editors. Error messages take their lists of keys from it.
//!
//! It is derived from the types that parse the file. Only the caller knows the workloads, so their
//! tables are added here from the `registry`. The parser also uses `client_keys`, to split the keys
//! that all workloads share from a workload's own.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema as _, SchemaGenerator};
use serde_json::{Value, json};

use crate::clients::ClientKeys;
use crate::file::Manifest;
use crate::registry::Registry;
use crate::workload::Registration;

/// The schema of a file with these workloads, in the draft that TOML editors understand.
#[must_use]
pub fn schema(registry: &Registry) -> String {
    // References would lead to definitions that the root does not have.
    let settings = SchemaSettings::draft07().with(|settings| settings.inline_subschemas = true);
    let mut generator = settings.into_generator();

    let mut workloads = json!({"type": "object", "additionalProperties": false});
    workloads["description"] = "What clients do, and how their results are judged.".into();
    for registration in registry.workloads {
        workloads["properties"][registration.name] = of_workload(registration, &mut generator);
    }
    let mut root = generator.into_root_schema_for::<Manifest>().to_value();
    root["properties"]["workload"] = workloads;
    format!("{root:#}\n")
}

/// The schema of a workload's table, including the keys of its clients.
fn of_workload(registration: &Registration, generator: &mut SchemaGenerator) -> Value {
    let mut schema = (registration.schema)(generator).to_value();
    if registration.has_clients() {
        let shared = ClientKeys::json_schema(generator).to_value();
        for key in keys(&shared) {
            schema["properties"][&key] = shared["properties"][&key].clone();
        }
    }
    schema
}

/// All keys of a workload's table.
pub(crate) fn workload_keys(registration: &Registration) -> Vec<String> {
    keys(&of_workload(registration, &mut SchemaGenerator::default()))
}

/// The keys that all workloads with clients have.
pub(crate) fn client_keys() -> Vec<String> {
    keys(ClientKeys::json_schema(&mut SchemaGenerator::default()).as_value())
}

fn keys(schema: &Value) -> Vec<String> {
    schema["properties"]
        .as_object()
        .map(|properties| properties.keys().cloned().collect())
        .unwrap_or_default()
}
