//! The *known services*: databases and brokers that start from a name or a URL.
//!
//! Each is a new, empty server on a machine of its own, so a real server is never touched. The key
//! `services` of `protosim.toml` and the option `--service` both end up here.
//!
//! `table` has a row for each product, `urls` reads and writes URLs, and `machines` adds the servers
//! to a parsed file.

mod machines;
mod table;
mod urls;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use self::table::Product;
use crate::placeholders::{Values, fill};

const LOCALHOST: &str = "localhost";

/// A known server, and the address and the account with which programs expect to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownService {
    product: &'static Product,
    user: String,
    password: String,
    /// The password as it is spelled in the user's URL. A saved command can only refer to the
    /// variable that holds a password if both have the same spelling.
    written_password: String,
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
            written_password: urls::encode(&product.password),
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
        // The images treat an empty variable as unset.
        let first = |names: &[String]| {
            names.iter().filter_map(|name| environment.get(name)).find(|value| !value.is_empty())
        };
        let user = first(&variables.user);
        if let Some(user) = user {
            service.user.clone_from(user);
        }
        if product.name == "postgres" {
            // The official image makes its user a superuser, and names the database after the user.
            service.is_superuser = service.user != product.user;
            service.database.clone_from(&service.user);
        }
        let names = if user.is_some() { &variables.password } else { &variables.root_password };
        if let Some(password) = first(names).filter(|_| product.needs_password) {
            service.password.clone_from(password);
            service.written_password = urls::encode(password);
        }
        if let Some(database) = first(&variables.database) {
            service.set_database(database);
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
        let scheme = url_scheme.as_ref().unwrap_or(&schemes[0]);
        let url = located.url(scheme, &urls::encode(&self.password));

        let mut all = vec![(url_variable.clone(), url)];
        for (name, template) in variables {
            all.push((name.clone(), located.fill(template)));
        }
        all
    }

    fn is_local(&self) -> bool {
        [LOCALHOST, "127.0.0.1", "[::1]"].contains(&self.host.as_str())
    }

    fn set_database(&mut self, name: &str) {
        // `/` is the default virtual host of AMQP.
        if !["", "/"].contains(&name) {
            name.clone_into(&mut self.database);
        }
    }

    /// Replaces the placeholders in a text from the table. `{user.postgres}` and the like are quoted
    /// for the SQL of that server.
    fn fill(&self, template: &str) -> String {
        let vhost = if self.database.is_empty() { "/" } else { &self.database };
        let quote = |text: &str, mark: char| {
            format!("{mark}{}{mark}", text.replace(mark, &format!("{mark}{mark}")))
        };
        let mysql_string = |text: &str| quote(&text.replace('\\', "\\\\"), '\'');
        let values = [
            ("user", self.user.as_str()),
            ("password", &self.password),
            ("host", &self.host),
            ("port", &self.port.to_string()),
            ("database", &self.database),
            ("vhost", vhost),
            ("user.postgres", &quote(&self.user, '"')),
            ("database.postgres", &quote(&self.database, '"')),
            ("user.mysql", &mysql_string(&self.user)),
            ("password.mysql", &mysql_string(&self.password)),
            ("database.mysql", &quote(&self.database, '`')),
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
        let Some((scheme, rest)) = text.split_once("://") else {
            return table::named(text).map(Self::with_defaults).ok_or(advice);
        };
        // SQLAlchemy adds the name of its driver, as in `postgresql+psycopg`.
        let scheme = scheme.split_once('+').map_or(scheme, |(scheme, _)| scheme);
        Self::of_url(table::named(&scheme.to_ascii_lowercase()).ok_or(advice)?, rest)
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
            ("postgres://me%40corp@localhost/app", "postgres://me%40corp@localhost:5432/app"),
            ("postgres://me@corp@[::1]:5544/a%20b", "postgres://me%40corp@[::1]:5544/a%20b"),
            ("PostgreSQL+psycopg_async://LOCALHOST/?user=a@b", "postgres"),
            ("postgres://app:a/b#c?d@db/shop?superuser", "postgres://app@db:5432/shop?superuser"),
            ("mysql://app:it's%20100%@db/é", "mysql://app:it's%20100%@db:3306/%C3%A9"),
            ("postgres://app:12?34@db/shop", "postgres://app@db:5432/shop"),
            ("postgres://app:12#34@db/shop", "postgres://app@db:5432/shop"),
            ("mysql://app:/a?b@c@db", "mysql://app:/a?b@c@db:3306/test"),
            ("postgres://db:5544?user=a@b", "postgres://postgres@db:5544/postgres"),
            ("postgres://[::1]/shop?user=a@b", "postgres://postgres@[::1]:5432/shop"),
            ("amqp://localhost//", "rabbitmq"),
            ("amqp://localhost/%2Fa", "amqp://guest:guest@localhost:5672/%2Fa"),
            ("redis://:s3cret@localhost", "redis"),
        ] {
            assert_eq!(normalized(text).unwrap(), expected);
            assert_eq!(normalized(expected).unwrap(), expected);
        }
    }

    #[test]
    fn other_values_are_refused_with_advice() {
        for (text, advice) in [
            ("mongodb", "postgres, mysql, mariadb, redis"),
            ("mongodb://localhost", "a URL such as"),
            ("mysql://localhost:99999", "invalid port"),
            ("postgres:///app", "has no host"),
            ("postgres://[2001:db8::1]/app", "[::1]"),
            ("postgres://localhost/a/b", "%2F"),
            ("postgres://localhost/a#b", "%23"),
            ("postgres://app:a@b?c@localhost", "%3F"),
            ("postgres://%2Frun%2Fpostgresql/app", "a single name"),
            ("postgres://{a}/app", "a single name"),
            ("postgres://app:12/34@localhost", "%2F"),
            ("postgres://a%0Ab@localhost", "the user has a control character"),
            ("postgres://localhost/%E9", "the database is not UTF-8"),
        ] {
            let error = normalized(text).unwrap_err();
            assert!(error.contains(advice), "{text}: {error}");
        }
    }

    #[test]
    fn password_keeps_its_spelling_so_that_a_saved_command_can_conceal_it() {
        for (written, for_clients) in
            [("hun$ter#2", "hun%24ter%232"), ("hun%2Bter%2f", "hun+ter%2F")]
        {
            let service: KnownService = format!("mysql://app:{written}@db").parse().unwrap();
            assert_eq!(service.to_string(), format!("mysql://app:{written}@db:3306/test"));
            let (_, url) = &service.variables("db")[0];
            assert_eq!(*url, format!("mysql://app:{for_clients}@db:3306/test"));
        }
    }

    #[test]
    fn names_and_passwords_stay_text_in_the_files_of_a_server() {
        let init = |url: &str| {
            let service: KnownService = url.parse().unwrap();
            let files = machines::group(&service, service.product).files;
            files.values().next().unwrap().fill(&Values::new()).unwrap()
        };
        let postgres = init("postgres://a%22%7Bname%7D@localhost/b'c");
        assert!(postgres.contains(r#"ALTER DATABASE "b'c" OWNER TO "a""{name}""#), "{postgres}");
        let mysql = init("mysql://o'x:a%5C'@localhost/b%60");
        assert!(mysql.contains("EXISTS `b```;"), "{mysql}");
        assert!(mysql.contains(r"'o''x'@'%' IDENTIFIED BY 'a\\''';"), "{mysql}");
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
    fn variables_of_a_container_mean_what_they_do_in_the_official_image() {
        for (image, variables, url) in [
            ("postgres", "POSTGRES_USER=app", "postgres://app@localhost:5432/app?superuser"),
            ("postgres", "POSTGRES_USER= POSTGRES_DB=", "postgres"),
            ("mariadb", "MYSQL_USER=app MYSQL_DATABASE=a", "mariadb://app@localhost:3306/a"),
            ("mariadb", "MARIADB_DATABASE=a MYSQL_DATABASE=b", "mariadb://root@localhost:3306/a"),
            (
                "mysql",
                "MYSQL_PASSWORD=a MYSQL_ROOT_PASSWORD=b",
                "mysql://root:b@localhost:3306/test",
            ),
            ("mysql", "MYSQL_USER=app MYSQL_PASSWORD=a@b", "mysql://app:a%40b@localhost:3306/test"),
            ("rabbitmq", "RABBITMQ_DEFAULT_PASS=a", "amqp://guest:a@localhost:5672/"),
            ("rabbitmq", "RABBITMQ_DEFAULT_VHOST=/", "rabbitmq"),
        ] {
            let pairs = variables.split(' ').map(|pair| pair.split_once('=').unwrap());
            let environment = pairs.map(|(name, value)| (name.into(), value.into())).collect();
            let service = KnownService::of_container(image, &environment, |_| None).unwrap();
            assert_eq!(service.to_string(), url);
        }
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
