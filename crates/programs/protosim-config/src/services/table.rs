//! The rows of `table.toml`: how to recognize each known server, and how to start it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// A server that protosim can start from the programs that are installed on the host.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Product {
    /// The name by which users ask for the server. Its machine has this name too.
    pub(super) name: String,
    pub(super) title: String,
    /// The schemes of its URLs. The first one is preferred.
    pub(super) schemes: Vec<String>,
    /// The names of its container images.
    pub(super) images: Vec<String>,
    /// The executable that shows whether the server is installed.
    pub(super) program: String,
    /// Where Debian keeps the executables, if not on `PATH`.
    pub(super) directory: Option<String>,
    /// A compatible server that is started if this one is not installed.
    pub(super) substitute: Option<String>,
    /// The Debian package that provides the server or its substitute.
    pub(super) package: String,
    pub(super) port: u16,
    /// The defaults for the parts of a URL.
    #[serde(default)]
    pub(super) user: String,
    #[serde(default)]
    pub(super) password: String,
    #[serde(default)]
    pub(super) database: String,
    /// Whether the server has no mode in which it accepts any password.
    #[serde(default)]
    pub(super) needs_password: bool,
    /// A part of the path of the Unix socket that clients try if nothing names a host.
    pub(super) socket: Option<String>,
    /// The variable in which applications expect the URL.
    pub(super) url_variable: String,
    /// The scheme in that variable, if clients do not know the first of `schemes`.
    pub(super) url_scheme: Option<String>,
    /// The other variables that clients read.
    #[serde(default)]
    pub(super) variables: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) image_variables: ImageVariables,
    /// The keys of a table `[machines.NAME]`. `{port}` can be anywhere, and the placeholders for the
    /// other parts of the URL can be in `files` and `environment`. If the table has a file `init`,
    /// further URLs with the same port add their lines to that file.
    pub(super) machine: String,
}

/// The names of the variables from which the official image creates an account. In each list, the
/// first variable that is set wins.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ImageVariables {
    pub(super) user: Vec<String>,
    pub(super) password: Vec<String>,
    /// The password of the default user.
    pub(super) root_password: Vec<String>,
    pub(super) database: Vec<String>,
}

#[derive(Deserialize)]
struct Table {
    service: Vec<Product>,
}

pub(super) fn products() -> &'static [Product] {
    static TABLE: LazyLock<Table> =
        LazyLock::new(|| toml::from_str(include_str!("table.toml")).expect("a test has parsed it"));
    &TABLE.service
}

/// The product with this name or scheme.
pub(super) fn named(word: &str) -> Option<&'static Product> {
    let has_scheme = |product: &Product| product.schemes.iter().any(|scheme| scheme == word);
    products().iter().find(|product| product.name == word || has_scheme(product))
}
