//! Reads and writes the URL of a known service.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use url::{Host, Url};

use super::KnownService;
use super::table::Product;

/// The query of a URL that asks for a superuser.
const SUPERUSER: &str = "superuser";

/// The characters that are encoded in a user, a password or a database.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'!')
    .remove(b'*')
    .remove(b'+')
    .remove(b',')
    .remove(b'-')
    .remove(b'.')
    .remove(b'=')
    .remove(b'_')
    .remove(b'~');

/// The characters that end the host and the port of a URL.
const DELIMITERS: [char; 3] = ['/', '?', '#'];

impl KnownService {
    /// Reads the `rest` of a URL after its scheme. An error never repeats the password.
    pub(super) fn of_url(product: &'static Product, rest: &str) -> Result<Self, String> {
        let (account, server) = split_account(rest).unwrap_or(("", rest));
        let url = Url::parse(&format!("service://{server}"))
            .map_err(|error| format!("the URL is invalid: {error}"))?;
        let path = url.path().strip_prefix('/').unwrap_or_default();
        if url.fragment().is_some()
            || (path != "/" && path.contains(['/', '@']))
            || url.authority().contains('@')
            || url.query_pairs().any(|(name, _)| name.contains('@'))
        {
            let codes = "%2F for `/`, %3F for `?`, %23 for `#` and %40 for `@`";
            return Err(format!("within a name or a password, write {codes}"));
        }

        let mut service = Self::with_defaults(product);
        service.host = host(&url)?;
        service.port = url.port().unwrap_or(product.port);
        service.is_superuser = url.query_pairs().any(|pair| pair == (SUPERUSER.into(), "".into()));
        let (user, password) = account.split_once(':').unwrap_or((account, ""));
        if !user.is_empty() {
            service.user = decode("user", user)?;
        }
        // Any other server checks no passwords, so reports need not repeat the user's.
        if product.needs_password && !password.is_empty() {
            service.password = decode("password", password)?;
            password.clone_into(&mut service.written_password);
        }
        service.set_database(&decode("database", path)?);
        Ok(service)
    }

    /// The complete URL. It has a password only if the server needs one, in the user's spelling.
    #[must_use]
    pub fn to_url(&self) -> String {
        let url = self.url(&self.product.schemes[0], &self.written_password);
        if self.is_superuser { format!("{url}?{SUPERUSER}") } else { url }
    }

    /// The URL with this scheme, and with this spelling of the password.
    pub(super) fn url(&self, scheme: &str, password: &str) -> String {
        let Self { user, host, port, database, .. } = self;
        let account = match (encode(user).as_str(), password) {
            ("", _) => String::new(),
            (user, "") => format!("{user}@"),
            (user, password) => format!("{user}:{password}@"),
        };
        format!("{scheme}://{account}{host}:{port}/{}", encode(database))
    }
}

/// Splits `user:password@host/database` at the `@` before the host. Some clients accept a password
/// whose delimiters are not encoded. The `url` crate does not, so it gets only the second part.
fn split_account(rest: &str) -> Option<(&str, &str)> {
    let (before, after) = rest.split_once('@')?;
    let (user, password) = before.split_once(':').unwrap_or((before, ""));
    // In `host:5432/a@b` and in `host:5432?user=a@b`, the colon precedes a port.
    let tail = password.trim_start_matches(|each: char| each.is_ascii_digit());
    let is_port =
        tail != password && (tail.starts_with('/') || tail.starts_with('?') && tail.contains('='));
    if is_port || user.contains(DELIMITERS) || user.starts_with('[') {
        return None;
    }
    let end_of_host = before.len() + 1 + after.find(DELIMITERS).unwrap_or(after.len());
    let (account, _) = rest[..end_of_host].rsplit_once('@')?;
    Some((account, &rest[account.len() + 1..]))
}

fn host(url: &Url) -> Result<String, &'static str> {
    let is_in_name = |each: char| each.is_ascii_alphanumeric() || "-_.".contains(each);
    match url.host() {
        None => Err("the URL has no host: use `localhost`"),
        Some(Host::Ipv6(address)) if !address.is_loopback() => {
            Err("the only IPv6 address that a service can have is [::1]")
        }
        Some(Host::Domain(name)) if !name.chars().all(is_in_name) => {
            Err("the host must be a single name, such as `localhost`")
        }
        Some(host) => Ok(host.to_string().to_lowercase()),
    }
}

pub(super) fn encode(part: &str) -> String {
    utf8_percent_encode(part, ENCODED).to_string()
}

fn decode(name: &str, part: &str) -> Result<String, String> {
    let text = percent_decode_str(part).decode_utf8();
    let text = text.map_err(|_| format!("the {name} is not UTF-8: write %25 for `%`"))?;
    // Each statement that creates an account must stay on one line.
    if text.contains(char::is_control) {
        return Err(format!("the {name} has a control character: write %25 for `%`"));
    }
    Ok(text.into_owned())
}
