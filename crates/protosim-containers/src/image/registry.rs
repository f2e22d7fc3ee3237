//! Pulls images for the image store, as the OCI distribution specification describes it.
//!
//! A registry that needs a login answers 401 with a *challenge*. The challenge asks either for the
//! password itself, or for a token from a token service, which in turn takes the password. No other
//! server may receive the password or the token, even if one of these two redirects to it.

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;

use serde_json::Value;

use super::http::{self, Client, Response};
use super::manifest::{Blob, Source};
use crate::{Diagnostic, Result};

const DOCKER_HUB: &str = "registry-1.docker.io";

/// The name of Docker Hub in the file of `docker login`.
const DOCKER_HUB_LOGIN: &str = "https://index.docker.io/v1/";

const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";

/// One repository of a registry.
pub(super) struct Registry {
    host: String,
    repository: String,
    /// The tag or the digest that the user has named.
    pub(super) manifest: Blob,
    client: Client,
    /// The `Authorization` header with the user's password.
    login: Option<String>,
    /// The `Authorization` header that answered the latest challenge.
    authorization: RefCell<Option<String>>,
}

impl Registry {
    /// Parses `[HOST/]REPOSITORY[:TAG][@DIGEST]`. Responses are written to the file `download`.
    pub(super) fn new(reference: &str, download: PathBuf) -> Result<Self> {
        let (name, digest) = match reference.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (reference, None),
        };
        let (host, path) = match name.split_once('/') {
            Some(("docker.io" | "index.docker.io", path)) => (DOCKER_HUB, path),
            Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
            _ => (DOCKER_HUB, name),
        };
        let (path, tag) = path.split_once(':').unwrap_or((path, "latest"));
        // Docker Hub keeps its official images, such as `redis`, below `library/`.
        let library = if host == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        let manifest = match digest {
            Some(digest) => Blob::Manifest(digest.to_owned().try_into()?),
            None => Blob::Named(tag.to_owned()),
        };

        // Like Docker, this uses plain HTTP only on loopback.
        let allows_plain_http = http::is_loopback(host);
        Ok(Self {
            host: host.to_owned(),
            repository: format!("{library}{path}"),
            manifest,
            client: Client { body_file: download, accept: MANIFEST_TYPES, allows_plain_http },
            login: stored_login(host),
            authorization: RefCell::default(),
        })
    }

    fn get(&self, url: &str, query: &[String], authorization: Option<&str>) -> Result<Response> {
        self.client.get(url, query, authorization).map_err(|error| {
            error
                .within(format!("the pull from {} failed", self.host))
                .or_hint("check the connection, and try again: complete layers are kept")
        })
    }

    /// The `Authorization` header that answers a challenge. The challenge decides who gets the
    /// password, so it must come from the registry itself.
    fn authorize(&self, challenge: &str) -> Result<Option<String>> {
        let wants_token = challenge.to_ascii_lowercase().starts_with("bearer");
        let token_service = match parameter(challenge, "realm") {
            Some(realm) if wants_token => realm,
            _ => return Ok(self.login.clone()),
        };

        let mut query = vec![format!("scope=repository:{}:pull", self.repository)];
        if let Some(service) = parameter(challenge, "service") {
            query.push(format!("service={service}"));
        }
        let response = self.get(token_service, &query, self.login.as_deref())?;

        // If the service refuses, there is no token, and the registry's next 401 is reported.
        let body = fs::read(&self.client.body_file)?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = body["token"].as_str().or_else(|| body["access_token"].as_str());
        if token.is_none() {
            tracing::debug!(status = response.status, "got no token: retrying without a login");
        }
        Ok(token.map(|token| format!("Bearer {token}")))
    }
}

/// The value of `name="value"` in a challenge.
fn parameter<'a>(challenge: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = challenge.split_once(&format!("{name}=\""))?;
    rest.split('"').next()
}

/// An `Authorization` header with the password that `docker login` has stored for `host`.
fn stored_login(host: &str) -> Option<String> {
    let directory = match std::env::var_os("DOCKER_CONFIG") {
        Some(directory) => PathBuf::from(directory),
        None => std::env::home_dir()?.join(".docker"),
    };
    let config = fs::read(directory.join("config.json")).map_err(Diagnostic::from);
    let config: Value = match config.and_then(|bytes| crate::parse_json(&bytes)) {
        Ok(config) => config,
        Err(error) => {
            tracing::debug!(%error, "cannot read Docker's config.json: pulling without a login");
            return None;
        }
    };
    let name = if host == DOCKER_HUB { DOCKER_HUB_LOGIN } else { host };
    let Some(password) = config["auths"][name]["auth"].as_str() else {
        tracing::debug!(host, "Docker's config.json has no password: pulling without a login");
        return None;
    };
    Some(format!("Basic {password}"))
}

impl Source for Registry {
    fn open(&self, blob: &Blob) -> Result<Box<dyn Read>> {
        let path = match blob {
            Blob::Named(tag) => format!("manifests/{tag}"),
            Blob::Manifest(digest) => format!("manifests/{digest}"),
            Blob::Data(digest) => format!("blobs/{digest}"),
        };
        let scheme = if self.client.allows_plain_http { "http" } else { "https" };
        let url = format!("{scheme}://{}/v2/{}/{path}", self.host, self.repository);

        let authorization = &mut *self.authorization.borrow_mut();
        let mut response = self.get(&url, &[], authorization.as_deref())?;
        if response.status == 401 && !response.is_cross_origin {
            *authorization = self.authorize(&response.challenge)?;
            response = self.get(&url, &[], authorization.as_deref())?;
        }

        let (problem, hint) = match response.status {
            200 => return Ok(Box::new(File::open(&self.client.body_file)?)),
            404 => ("does not have it", "check its name, tag and digest, or build it"),
            401 if response.is_cross_origin => {
                ("redirects to another server, which asks for a login", "`docker pull` it first")
            }
            401 | 403 => {
                ("does not have it, or needs a login", "check its name, or `docker pull` it first")
            }
            _ => ("refuses the pull", "try again later"),
        };
        let status = format!("{} {}", response.status, response.reason);
        Err(Diagnostic::new(format!("{} {problem} ({})", self.host, status.trim_end())).hint(hint))
    }
}
