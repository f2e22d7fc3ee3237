//! Reads and writes the URL of a known service.

use percent_encoding::{
    AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode,
};
use url::{Host, ParseError, Url};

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

/// The characters that end the host of a URL.
const DELIMITERS: &AsciiSet = &CONTROLS.add(b'/').add(b'?').add(b'#');

impl KnownService {
    /// Reads the `rest` of a URL after its scheme. An error never repeats the password.
    pub(super) fn of_url(product: &'static Product, rest: &str) -> Result<Self, String> {
        let url = parse(rest).map_err(|error| format!("the URL is invalid: {error}"))?;
        let path = url.path().strip_prefix('/').unwrap_or_default();
        if url.fragment().is_some() || (path != "/" && path.contains(['/', '@'])) {
            return Err(
                "within a name or a password, write %2F for `/`, %23 for `#` and %40 for `@`"
                    .to_owned(),
            );
        }

        let host = url.host().ok_or("the URL has no host: use `localhost`")?;
        if matches!(host, Host::Ipv6(address) if !address.is_loopback()) {
            return Err("the only IPv6 address that a service can have is [::1]".to_owned());
        }

        let mut service = Self::with_defaults(product);
        service.host = host.to_string().to_lowercase();
        service.port = url.port().unwrap_or(product.port);
        service.is_superuser = url.query_pairs().any(|pair| pair == (SUPERUSER.into(), "".into()));
        if !url.username().is_empty() {
            service.user = decode("user", url.username())?;
        }
        // Any other server checks no passwords, so reports need not repeat the user's.
        if let Some(password) = url.password().filter(|_| product.needs_password) {
            service.password = decode("password", password)?;
        }
        service.set_database(&decode("database", path)?);
        Ok(service)
    }

    /// The complete URL. It has a password only if the server needs one.
    #[must_use]
    pub fn to_url(&self) -> String {
        let url = self.url(&self.product.schemes[0]);
        if self.is_superuser { format!("{url}?{SUPERUSER}") } else { url }
    }

    pub(super) fn url(&self, scheme: &str) -> String {
        let Self { user, password, host, port, database, .. } = self;
        let [user, password, database] =
            [user, password, database].map(|part| utf8_percent_encode(part, ENCODED).to_string());
        let account = match (user.as_str(), password.as_str()) {
            ("", _) => String::new(),
            (user, "") => format!("{user}@"),
            (user, password) => format!("{user}:{password}@"),
        };
        format!("{scheme}://{account}{host}:{port}/{database}")
    }
}

/// Some clients accept a password whose delimiters are not encoded. By the standard, the start of
/// such a password is an invalid port.
fn parse(rest: &str) -> Result<Url, ParseError> {
    match (Url::parse(&format!("service://{rest}")), rest.split_once('@')) {
        (Err(ParseError::InvalidPort), Some((account, server))) => {
            Url::parse(&format!("service://{}@{server}", utf8_percent_encode(account, DELIMITERS)))
        }
        (result, _) => result,
    }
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
