//! Recognizes the errors of tests that need something which a simulated machine lacks.

use protosim_config::KnownService;

/// The limitation behind a refused connection.
pub(super) const NO_HOST: &str = "servers on the host are unreachable";

/// The limitation behind the failure of a test that has tried to reach another machine.
pub(super) const NO_INTERNET: &str = "there is no internet access";

/// Each limitation, with the messages that common runtimes print when they run into it.
const LIMITATIONS: &[(&str, &[&str])] = &[
    ("it needs a system call that is not simulated", &["function not implemented", "enosys"]),
    (
        NO_INTERNET,
        &[
            "eai_again",
            "ehostunreach",
            "enetunreach",
            "getaddrinfo enotfound",
            "could not resolve host",
            "failure in name resolution",
            "name or service not known",
            "network is unreachable",
            "no route to host",
            "no such host",
            "unknownhostexception",
        ],
    ),
    (NO_HOST, &["connection refused", "econnrefused", "docker daemon", "docker.sock"]),
    ("/usr, /opt and /etc are read-only", &["read-only file system"]),
    ("tests run as an unprivileged user", &["operation not permitted"]),
];

/// The limitation that would explain this output of a failed test.
pub(super) fn behind(output: &str) -> Option<String> {
    if let Some(service) = KnownService::with_socket_in(output) {
        return Some(lack_of(&service));
    }
    let output = output.to_ascii_lowercase();
    let (limitation, _) = LIMITATIONS
        .iter()
        .find(|(_, messages)| messages.iter().any(|message| output.contains(message)))?;
    Some((*limitation).to_owned())
}

/// The limitation of a test that has looked for this service in vain.
pub(super) fn lack_of(service: &KnownService) -> String {
    format!("there is no {}", how_to_get(service))
}

/// Names a missing service, and the option that starts it.
pub(super) fn how_to_get(service: &KnownService) -> String {
    format!("{} on port {} (add `--service {service}`)", service.title(), service.port())
}
