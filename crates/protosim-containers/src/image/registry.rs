//! Pulls images as the OCI distribution specification describes it.
//!
//! `curl` makes the requests, so the certificates and proxies of the host apply.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{Read, Write as _};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::manifest::{Blob, Source};
use crate::error::{Error, Result};

const DOCKER_HUB: &str = "registry-1.docker.io";

/// The name of Docker Hub in the file of `docker login`.
const DOCKER_HUB_LOGIN: &str = "https://index.docker.io/v1/";

const ACCEPT: &str = "Accept: application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";

/// A request fails after this many seconds without progress.
const TIMEOUT: &str = "30";

/// One repository of a registry.
pub(super) struct Registry {
    host: String,
    repository: String,
    /// The tag or the digest that the user has named.
    pub(super) manifest: Blob,
    /// The file for the body of the latest response.
    download: PathBuf,
    authorization: RefCell<Option<String>>,
}

struct Response {
    status: String,
    /// The header `WWW-Authenticate`.
    challenge: String,
}

impl Registry {
    /// Parses `[HOST/]REPOSITORY[:TAG][@DIGEST]`.
    pub(super) fn new(reference: &str, download: PathBuf) -> Result<Self> {
        let (name, digest) = reference
            .split_once('@')
            .map_or((reference, None), |(name, digest)| (name, Some(digest)));
        let (host, path) = match name.split_once('/') {
            Some(("docker.io" | "index.docker.io", path)) => (DOCKER_HUB, path),
            Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
            _ => (DOCKER_HUB, name),
        };
        let (path, tag) = path.split_once(':').unwrap_or((path, "latest"));
        let library = if host == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        let manifest = match digest {
            Some(digest) => Blob::Manifest(digest.to_owned().try_into()?),
            None => Blob::Named(tag.to_owned()),
        };
        let (host, repository) = (host.to_owned(), format!("{library}{path}"));
        Ok(Self { host, repository, manifest, download, authorization: RefCell::default() })
    }

    /// Like Docker, this uses plain HTTP only on loopback.
    fn scheme(&self) -> &'static str {
        let name = self.host.split(':').next().unwrap_or_default();
        let is_local =
            name == "localhost" || name.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback());
        if is_local { "http" } else { "https" }
    }

    fn get(&self, url: &str, query: &[String], authorization: Option<&str>) -> Result<Response> {
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--silent", "--show-error", "--location", "--globoff", "--get"]);
        curl.args(["--proto", &format!("=https,{}", self.scheme())]);
        curl.args(["--connect-timeout", TIMEOUT, "--speed-time", TIMEOUT]);
        curl.args(["--dump-header", "-", "--header", ACCEPT, "--header", "@-", "--url", url]);
        curl.args(query.iter().flat_map(|pair| ["--data-urlencode", pair]));
        curl.arg("--output").arg(&self.download);
        let child =
            curl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child =
            child.map_err(|error| Error::new(error).within("curl").hint("install curl"))?;
        // Other users could read a secret among the arguments.
        if let (Some(mut input), Some(authorization)) = (child.stdin.take(), authorization) {
            writeln!(input, "Authorization: {authorization}")?;
        }
        let output = child.wait_with_output()?;
        if !output.status.success() {
            let error = Error::new(String::from_utf8_lossy(&output.stderr).trim());
            let hint = "check the connection, and try again: complete layers are kept";
            return Err(error.within(format!("the pull from {} failed", self.host)).hint(hint));
        }
        let headers = String::from_utf8_lossy(&output.stdout);
        let last = |start: &str| {
            let line = headers.lines().rfind(|line| line.to_ascii_lowercase().starts_with(start));
            line.and_then(|line| line.split_once(' ')).unwrap_or_default().1.trim().to_owned()
        };
        Ok(Response { status: last("http/"), challenge: last("www-authenticate:") })
    }

    /// The password that `docker login` has stored for this registry.
    fn login(&self) -> Option<String> {
        let directory = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from);
        let directory = directory.or_else(|| Some(std::env::home_dir()?.join(".docker")))?;
        let file: Value =
            serde_json::from_slice(&fs::read(directory.join("config.json")).ok()?).ok()?;
        let name = if self.host == DOCKER_HUB { DOCKER_HUB_LOGIN } else { &self.host };
        Some(format!("Basic {}", file["auths"][name]["auth"].as_str()?))
    }

    /// The header `Authorization` that answers a challenge.
    fn authorize(&self, challenge: &str) -> Result<Option<String>> {
        let field = |name: &str| challenge.split_once(&format!("{name}=\""))?.1.split('"').next();
        let is_bearer = challenge.to_ascii_lowercase().starts_with("bearer");
        let Some(realm) = field("realm").filter(|_| is_bearer) else { return Ok(self.login()) };
        let mut query = vec![format!("scope=repository:{}:pull", self.repository)];
        query.extend(field("service").map(|service| format!("service={service}")));
        self.get(realm, &query, self.login().as_deref())?;
        let body: Value = serde_json::from_slice(&fs::read(&self.download)?).unwrap_or_default();
        let token = body["token"].as_str().or_else(|| body["access_token"].as_str());
        Ok(token.map(|token| format!("Bearer {token}")))
    }
}

impl Source for Registry {
    fn open(&self, blob: &Blob) -> Result<Box<dyn Read>> {
        let path = match blob {
            Blob::Named(tag) => format!("manifests/{tag}"),
            Blob::Manifest(digest) => format!("manifests/{digest}"),
            Blob::Data(digest) => format!("blobs/{digest}"),
        };
        let url = format!("{}://{}/v2/{}/{path}", self.scheme(), self.host, self.repository);
        let authorization = &mut *self.authorization.borrow_mut();
        let mut response = self.get(&url, &[], authorization.as_deref())?;
        if response.status.starts_with("401") {
            *authorization = self.authorize(&response.challenge)?;
            response = self.get(&url, &[], authorization.as_deref())?;
        }
        let (problem, hint) = match response.status.get(..3) {
            Some("200") => return Ok(Box::new(File::open(&self.download)?)),
            Some("404") => ("does not have it", "check its name, tag and digest, or build it"),
            Some("401" | "403") => {
                ("does not have it, or needs a login", "check its name, or `docker pull` it first")
            }
            _ => ("refuses the pull", "try again later"),
        };
        Err(Error::new(format!("{} {problem} ({})", self.host, response.status)).hint(hint))
    }
}
