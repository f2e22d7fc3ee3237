//! The certificates of mocks, and the certificate authority (CA) that issues them.
//!
//! The CA is a constant, because it is an input of every run. So its key is public, and no real
//! computer may ever trust it. All paths and variables here exist only on simulated machines.

use std::ops::Range;
use std::sync::Arc;

use protosim_cluster::config::{MachineConfig, Program};

use crate::lookup::Environment;
use crate::scope::Scope;
use crate::value::Result;

const CA_CERTIFICATE: &str = include_str!("ca.crt");

/// Where programs that need an explicit setting find the CA.
const CA_PATH: &str = "/etc/protosim/ca.crt";

/// OpenSSL looks a CA up by the hash of its subject, which `openssl x509 -hash` prints.
const HASHED_CA_PATH: &str = "/etc/ssl/certs/0f216311.0";

/// Runtimes with compiled-in roots read further ones from the file in such a variable.
const CA_VARIABLES: [&str; 2] = ["NODE_EXTRA_CA_CERTS", "DENO_CERT"];

/// Of OpenSSL's commands, only `ca` can backdate a certificate in all versions.
const COMMANDS: [&str; 2] = [
    "openssl req -config openssl.cnf -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
     -keyout mock.key -out mock.csr",
    "openssl ca -config openssl.cnf -batch -notext -in mock.csr -out mock.crt",
];

/// Returns the setup step that writes `mock.key` and `mock.crt`, for these host names. It runs
/// inside the simulation, where its random numbers are deterministic.
pub(super) fn issue_certificate<'a>(
    scope: &mut Scope,
    hosts: impl Iterator<Item = &'a String>,
    span: Range<usize>,
) -> Result<Arc<Program>> {
    let names = Vec::from_iter(hosts.map(|host| format!("DNS:{host}"))).join(", ");
    let settings = format!("{}subjectAltName = {names}\n", include_str!("openssl.cnf"));
    let files = [
        ("openssl.cnf", settings.as_str()),
        ("ca.crt", CA_CERTIFICATE),
        ("ca.key", include_str!("ca.key")),
        ("index.txt", ""),
    ];
    scope.files.extend(files.map(|(name, text)| (format!("/data/{name}"), text.to_owned())));

    // In a shell line, a missing program would be noticed only during the boot.
    scope.program_at("openssl", span.clone())?;
    // OpenSSL is talkative even when it succeeds.
    let line = format!("{} 2>log || ! cat log", COMMANDS.join(" 2>log && "));
    scope.program_at(&line, span)
}

/// Adds the CA to the files and the CA bundles of a machine.
pub(crate) fn trust(machine: &mut MachineConfig) {
    machine.extra_ca = Some(CA_CERTIFICATE);
    for path in [CA_PATH, HASHED_CA_PATH] {
        machine.files.push((path.to_owned(), CA_CERTIFICATE.to_owned()));
    }
}

/// Points runtimes at the CA, unless the user or an image has set their variables.
pub(crate) fn add_variables(environment: &mut Environment, of_image: &[(String, String)]) {
    for name in CA_VARIABLES {
        if of_image.iter().all(|(other, _)| other != name) {
            environment.entry(name.to_owned()).or_insert_with(|| CA_PATH.to_owned());
        }
    }
}
