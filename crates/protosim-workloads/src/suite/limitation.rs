//! Recognizes the errors of tests that need something which a simulated machine lacks.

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
    (
        "servers on the host are unreachable",
        &["connection refused", "econnrefused", "docker daemon", "docker.sock"],
    ),
    ("/usr, /opt and /etc are read-only", &["read-only file system"]),
    ("tests run as an unprivileged user", &["operation not permitted"]),
];

/// The limitation that would explain this output of a failed test.
pub(super) fn behind(output: &str) -> Option<String> {
    let output = output.to_ascii_lowercase();
    let (limitation, _) = LIMITATIONS
        .iter()
        .find(|(_, messages)| messages.iter().any(|message| output.contains(message)))?;
    Some((*limitation).to_owned())
}
