//! The Docker Engine API on a local socket. Starting the `docker` command would delay each fault.
//!
//! Requests use HTTP/1.0, whose response simply ends with its connection. Each path begins with a
//! version of the API, because Docker has deprecated paths without one.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use protosim_diagnostic::Diagnostic;
use serde_json::{Value, json};

use crate::Result;

/// Version 1.45 is Docker 26. Older ones may let DNS queries leave an internal network.
const OLDEST_API: u32 = 45;

#[derive(Clone, Debug)]
pub(crate) struct Api {
    socket: PathBuf,
    /// The minor version of the API in all requests.
    version: u32,
}

/// The `docker` command. Ctrl-C does not reach it, so that it cannot race with the cleanup.
pub(crate) fn docker() -> Command {
    let mut command = Command::new("docker");
    command.stdin(Stdio::null()).process_group(0);
    command
}

/// Runs a `docker` command, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|error| format!("cannot run `docker`: {error}"))?;
    if !output.status.success() {
        return Err(
            format!("`docker` failed: {}", String::from_utf8_lossy(&output.stderr).trim()).into()
        );
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Percent-encodes the value of a query parameter.
pub(crate) fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

/// The query parameter that selects the objects with this `KEY=VALUE`.
pub(crate) fn with_label(label: &str) -> String {
    format!("filters={}", encode(&json!({"label": [label]}).to_string()))
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The API has `null` for an empty list.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The addresses of an inspected container.
pub(crate) fn addresses(container: &Value) -> Vec<Ipv4Addr> {
    let networks = container["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
    networks.flat_map(|(_, network)| text(&network["IPAddress"]).parse()).collect()
}

/// The 45 of `1.45`.
fn minor(version: &str) -> Option<u32> {
    version.trim().strip_prefix("1.")?.parse().ok()
}

impl Api {
    /// Finds the daemon that the `docker` command uses.
    pub(crate) fn connect() -> Result<Self> {
        let find = || -> Result<Self> {
            let format = "--format={{.Endpoints.docker.Host}}";
            let host = output(docker().args(["context", "inspect", format]))?;
            let Some(socket) = host.strip_prefix("unix://") else {
                return Err(format!("the Docker daemon at {host} is not local").into());
            };
            let api = Self::negotiate(socket.into())?;
            output(docker().args(["compose", "version"]))?;
            Ok(api)
        };
        find().map_err(|error| {
            error.hint("--docker needs Docker Engine 26 or later, with Compose, on this computer")
        })
    }

    /// Chooses the oldest version of the API that both sides accept. A newer daemon then answers
    /// in the format that this code expects.
    fn negotiate(socket: PathBuf) -> Result<Self> {
        let mut api = Self { socket, version: OLDEST_API };
        // Docker's own client also asks this one path without a version.
        let (head, _) = api.send("GET", "/_ping", &[])?;
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        let newest = headers.find(|(name, _)| name.eq_ignore_ascii_case("Api-Version"));
        api.version = newest
            .and_then(|(_, version)| minor(version))
            .ok_or("the Docker daemon does not name the version of its API")?;

        let details = api.get("/version")?;
        if api.version < OLDEST_API {
            return Err(format!("Docker {} is too old", text(&details["Version"])).into());
        }
        api.version = minor(text(&details["MinAPIVersion"])).unwrap_or(0).max(OLDEST_API);
        Ok(api)
    }

    /// Sends a request, and returns the body of a successful response as a stream.
    pub(crate) fn open(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Result<BufReader<UnixStream>> {
        let (_, response) = self.send(method, &format!("/v1.{}{path}", self.version), body)?;
        Ok(response)
    }

    /// Returns the head and the body of a successful response.
    fn send(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Result<(String, BufReader<UnixStream>)> {
        let mut stream = UnixStream::connect(&self.socket).map_err(|error| {
            format!("cannot reach Docker at {}: {error}", self.socket.display())
        })?;
        let head = format!(
            "{method} {path} HTTP/1.0\r\nHost: docker\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), body].concat())?;

        let mut response = BufReader::new(stream);
        let mut head = String::new();
        while response.read_line(&mut head)? > "\r\n".len() {}
        // 304 means that a container is in the requested state already.
        if head.split(' ').nth(1).is_some_and(|status| status.starts_with('2') || status == "304") {
            return Ok((head, response));
        }
        let error: Value = serde_json::from_reader(response).unwrap_or_default();
        Err(Diagnostic::new(format!("Docker reports: {}", text(&error["message"]))))
    }

    /// Like [`Self::open`], for a response that is JSON or empty.
    pub(crate) fn call(&self, method: &str, path: &str, body: &[u8]) -> Result<Value> {
        let mut bytes = Vec::new();
        self.open(method, path, body)?.read_to_end(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        self.call("GET", path, &[])
    }

    pub(crate) fn delete(&self, path: &str) -> Result<()> {
        self.call("DELETE", path, &[]).map(drop)
    }

    /// Creates an object, and returns its ID.
    pub(crate) fn create(&self, path: &str, settings: &Value) -> Result<String> {
        Ok(text(&self.call("POST", path, settings.to_string().as_bytes())?["Id"]).to_owned())
    }

    pub(crate) fn inspect(&self, container: &str) -> Result<Value> {
        self.get(&format!("/containers/{container}/json"))
    }

    /// Applies a verb such as `kill` to a container.
    pub(crate) fn control(&self, container: &str, verb: &str) -> Result<()> {
        self.call("POST", &format!("/containers/{container}/{verb}"), &[]).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Inspects a container of a mock daemon that accepts these versions. Returns the request.
    fn inspect_with(oldest: u32, newest: u32) -> Result<String> {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("mock.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().take(3).map(std::result::Result::unwrap) {
                let lines = BufReader::new(&stream).lines().map(std::result::Result::unwrap);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let path = head[0].split(' ').nth(1).unwrap();
                let is_valid = path == "/_ping"
                    || (oldest..=newest).any(|minor| path.starts_with(&format!("/v1.{minor}/")));
                let status = if is_valid { 200 } else { 400 };
                let body =
                    json!({"Version": "25", "MinAPIVersion": format!("1.{oldest}"), "Path": path});
                write!(stream, "HTTP/1.0 {status} \r\nApi-Version: 1.{newest}\r\n\r\n{body}").ok();
            }
        });
        Ok(text(&Api::negotiate(socket)?.inspect("web")?["Path"]).to_owned())
    }

    #[test]
    fn requests_name_a_version_that_the_daemon_accepts() {
        assert_eq!(inspect_with(24, 45).unwrap(), "/v1.45/containers/web/json");
        assert_eq!(inspect_with(44, 52).unwrap(), "/v1.45/containers/web/json");
        assert_eq!(inspect_with(50, 60).unwrap(), "/v1.50/containers/web/json");
    }

    #[test]
    fn old_daemon_is_refused() {
        assert_eq!(inspect_with(24, 44).unwrap_err().message, "Docker 25 is too old");
    }
}
