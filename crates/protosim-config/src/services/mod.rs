//! The *known services*: databases and brokers that start from a name or a URL.
//!
//! Each is a new, empty server on a machine of its own, so a real server is never touched. The key
//! `services` of `protosim.toml` and the option `--service` both end up here.
//!
//! `table` has a row for each product, and `machines` adds the servers to a parsed file.

mod machines;
mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use regex::Regex;

use self::table::Product;
use crate::placeholders::{Values, fill};

const URL: &str = r"(?x)
    ^ (?<scheme>[a-z]+) (?:\+\w+)? ://
    (?: (?<user>[\w.-]*) (?::(?<password>[^@]*))? @ )?
    (?<host>[\w.-]+) (?: :(?<port>\d+) )?
    (?: /(?<database>[\w.-]*|/|%2[fF]) )? (?:\?(?<query>.*))? $";

/// A password becomes a part of a server's configuration, where other characters need escapes.
const PASSWORD_SYMBOLS: &str = "!*+,-.=_~";

/// The query of a URL that asks for a superuser.
const SUPERUSER: &str = "superuser";

const LOCALHOST: &str = "localhost";

/// A known server, and the address and the account with which programs expect to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownService {
    product: &'static Product,
    user: String,
    password: String,
    host: String,
    port: u16,
    database: String,
    /// Whether the user of PostgreSQL bypasses all permissions, and row-level security too.
    is_superuser: bool,
}

impl KnownService {
    fn with_defaults(product: &'static Product) -> Self {
        Self {
            product,
            user: product.user.clone(),
            password: product.password.clone(),
            host: LOCALHOST.to_owned(),
            port: product.port,
            database: product.database.clone(),
            is_superuser: false,
        }
    }

    /// The service that usually listens on this port.
    #[must_use]
    pub fn on_port(port: u16) -> Option<Self> {
        table::products().iter().find(|product| product.port == port).map(Self::with_defaults)
    }

    /// The service whose usual Unix socket occurs in an error message.
    #[must_use]
    pub fn with_socket_in(message: &str) -> Option<Self> {
        let mut products = table::products().iter();
        let is_mentioned = |socket: &String| message.contains(socket);
        products
            .find(|product| product.socket.as_ref().is_some_and(is_mentioned))
            .map(Self::with_defaults)
    }

    /// The service that can replace a container with this `image` and this `environment`. Its clients
    /// use the `published` port for each port of the container.
    #[must_use]
    pub fn of_container(
        image: &str,
        environment: &BTreeMap<String, String>,
        published: impl Fn(u16) -> Option<u16>,
    ) -> Option<Self> {
        let name =
            image.rsplit('/').next()?.trim_start_matches("oci:").split([':', '@', '.']).next()?;
        let mut products = table::products().iter();
        let product = products.find(|product| product.images.iter().any(|known| known == name))?;

        let mut service = Self::with_defaults(product);
        let variables = &product.image_variables;
        if let Some(user) = environment.get(&variables.user) {
            service.user.clone_from(user);
            // The official image makes it one.
            service.is_superuser = product.name == "postgres" && *user != product.user;
        }
        let password = environment.get(&variables.password);
        if let Some(password) = password.or_else(|| environment.get(&variables.root_password))
            && product.needs_password
        {
            service.password.clone_from(password);
        }
        if let Some(database) = environment.get(&variables.database) {
            service.database.clone_from(database);
        }
        service.port = published(product.port).unwrap_or(product.port);
        Some(service)
    }

    /// The name of the product, such as `PostgreSQL`.
    #[must_use]
    pub fn title(&self) -> &'static str {
        &self.product.title
    }

    /// The TCP port on which the server listens.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Completes a bare name by the URL that the user's `environment` has for this kind of server.
    #[must_use]
    pub fn as_in(&self, environment: &BTreeMap<String, String>) -> Self {
        let product = self.product;
        let url = environment.get(&product.url_variable).and_then(|url| url.parse::<Self>().ok());
        match url {
            Some(url)
                if *self == Self::with_defaults(product) && url.product.port == product.port =>
            {
                Self { product, ..url }
            }
            Some(_) | None => self.clone(),
        }
    }

    /// The environment variables that tell clients where the server is. They reach the server under the
    /// name `host`, unless the URL has a name of its own.
    #[must_use]
    pub fn variables(&self, host: &str) -> Vec<(String, String)> {
        let host = if self.is_local() { host } else { &self.host };
        let located = Self { host: host.to_owned(), ..self.clone() };
        let Product { url_variable, url_scheme, schemes, variables, .. } = self.product;
        let url = located.url(url_scheme.as_ref().unwrap_or(&schemes[0]));

        let mut all = vec![(url_variable.clone(), url)];
        for (name, template) in variables {
            all.push((name.clone(), located.fill(template)));
        }
        all
    }

    /// The complete URL. It has a password only if the server needs one.
    #[must_use]
    pub fn to_url(&self) -> String {
        let url = self.url(&self.product.schemes[0]);
        if self.is_superuser { format!("{url}?{SUPERUSER}") } else { url }
    }

    fn is_local(&self) -> bool {
        [LOCALHOST, "127.0.0.1"].contains(&self.host.as_str())
    }

    fn url(&self, scheme: &str) -> String {
        let Self { user, password, host, port, database, .. } = self;
        let account = match (user.as_str(), password.as_str()) {
            ("", _) => String::new(),
            (user, "") => format!("{user}@"),
            (user, password) => format!("{user}:{password}@"),
        };
        format!("{scheme}://{account}{host}:{port}/{database}")
    }

    /// Replaces the placeholders in a text from the table.
    fn fill(&self, template: &str) -> String {
        let vhost = if self.database.is_empty() { "/" } else { &self.database };
        let values = [
            ("user", self.user.as_str()),
            ("password", &self.password),
            ("host", &self.host),
            ("port", &self.port.to_string()),
            ("database", &self.database),
            ("vhost", vhost),
            (
                "privileges",
                if self.is_superuser { "SUPERUSER" } else { "CREATEDB CREATEROLE REPLICATION" },
            ),
        ];
        let values = Values::from(values.map(|(name, value)| (name.to_owned(), value.to_owned())));
        fill(template, &values).expect("a test has filled each text of the table")
    }
}

impl FromStr for KnownService {
    type Err = String;

    /// Reads a name such as `redis`, or a URL.
    fn from_str(text: &str) -> Result<Self, String> {
        let names = Vec::from_iter(table::products().iter().map(|product| product.name.as_str()));
        let advice = format!(
            "use one of {}, or a URL such as postgres://app@localhost:5432/app",
            names.join(", ")
        );
        if text.starts_with("sqlite") {
            return Err("SQLite needs no server: leave it out".to_owned());
        }
        if !text.contains("://") {
            return table::named(text).map(Self::with_defaults).ok_or(advice);
        }

        let parts = Regex::new(URL).expect("it is valid").captures(text).ok_or(&advice)?;
        let product = table::named(&parts["scheme"]).ok_or(&advice)?;
        let part =
            |name| parts.name(name).map(|part| part.as_str()).filter(|text| !text.is_empty());
        let mut service = Self { host: parts["host"].to_owned(), ..Self::with_defaults(product) };
        service.is_superuser =
            part("query").is_some_and(|query| query.split('&').any(|each| each == SUPERUSER));
        if let Some(user) = part("user") {
            user.clone_into(&mut service.user);
        }
        // Any other server checks no passwords, so reports need not repeat the user's.
        if let Some(password) = part("password").filter(|_| product.needs_password) {
            let is_plain =
                |each: char| each.is_ascii_alphanumeric() || PASSWORD_SYMBOLS.contains(each);
            if !password.chars().all(is_plain) {
                return Err(format!(
                    "use only letters, digits and {PASSWORD_SYMBOLS} in the password"
                ));
            }
            password.clone_into(&mut service.password);
        }
        if let Some(port) = part("port") {
            service.port = port.parse().map_err(|error| format!("the port is invalid: {error}"))?;
        }
        // These are the spellings of the default virtual host of AMQP.
        if let Some(database) = part("database").filter(|name| !name.starts_with(['/', '%'])) {
            database.clone_into(&mut service.database);
        }
        Ok(service)
    }
}

impl fmt::Display for KnownService {
    /// Writes the shortest text that [parses](FromStr) to the same service.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::with_defaults(self.product) {
            return formatter.write_str(&self.product.name);
        }
        formatter.write_str(&self.to_url())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalized(text: &str) -> Result<String, String> {
        text.parse::<KnownService>().map(|service| service.to_string())
    }

    fn map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    #[test]
    fn url_gets_its_defaults_and_keeps_a_password_only_if_the_server_needs_it() {
        for (text, expected) in [
            (
                "postgresql+psycopg://app:s3cret!@db/shop?sslmode=disable",
                "postgres://app@db:5432/shop",
            ),
            ("redis://localhost:7000", "redis://localhost:7000/0"),
            ("amqp://guest:guest@localhost/%2F", "rabbitmq"),
            ("mysql://app:s3cret@localhost", "mysql://app:s3cret@localhost:3306/test"),
        ] {
            assert_eq!(normalized(text).unwrap(), expected);
            assert_eq!(normalized(expected).unwrap(), expected);
        }
    }

    #[test]
    fn other_values_are_refused_with_advice() {
        assert!(normalized("mongodb").unwrap_err().contains("postgres, mysql, mariadb, redis"));
        assert!(normalized("postgres://a b@localhost").unwrap_err().contains("a URL such as"));
        assert!(normalized("mysql://localhost:99999").unwrap_err().contains("port"));
        assert!(normalized("mysql://a:it's@localhost").unwrap_err().contains("password"));
    }

    #[test]
    fn name_follows_the_url_in_the_environment_if_that_is_for_the_same_kind_of_server() {
        let environment = map([("DATABASE_URL", "mysql://app@db/shop")]);
        let completed = |text: &str| text.parse::<KnownService>().unwrap().as_in(&environment);
        assert_eq!(completed("mariadb").to_string(), "mariadb://app@db:3306/shop");
        assert_eq!(completed("postgres").to_string(), "postgres");
        assert_eq!(completed("mysql://localhost/own").database, "own");
    }

    #[test]
    fn container_gives_its_account_and_its_published_port() {
        let environment = map([("POSTGRES_USER", "app"), ("POSTGRES_DB", "shop")]);
        let service = |image| KnownService::of_container(image, &environment, |_| Some(5544));
        let postgis = service("docker.io/postgis/postgis:16").unwrap();
        assert_eq!(postgis.to_string(), "postgres://app@localhost:5544/shop?superuser");
        assert_eq!(service("shop/postgres-exporter"), None);
    }

    #[test]
    fn each_row_has_valid_variables_and_a_valid_machine() {
        for product in table::products() {
            let service = KnownService::with_defaults(product);
            let (_, url) = &service.variables("server")[0];
            assert_eq!(url.parse::<KnownService>().unwrap().host, "server");
            assert!(machines::group(&service, product).run.is_some());
            assert!(product.substitute.iter().all(|name| table::named(name).is_some()));
        }
    }
}
