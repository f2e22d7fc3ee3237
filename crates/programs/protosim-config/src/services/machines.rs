//! Adds a machine to a parsed file for each known service in its key `services`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use protosim_diagnostic::Diagnostic;

use super::KnownService;
use super::table::{self, Product};
use crate::file::{Group, Manifest};
use crate::lookup::Lookup;
use crate::placeholders::escape;
use crate::value::{Result, Spanned, Text};

/// The file of a server with the statements that create its databases and users.
const INIT_FILE: &str = "init";

/// A machine that has been added for a service.
struct Server {
    name: Text,
    wanted: &'static Product,
    /// The product that the server runs: either `wanted` or a substitute for it.
    installed: &'static Product,
}

impl Manifest {
    /// Takes the known services out of `services`. The names that remain are those of a Compose file.
    pub(crate) fn add_known_services(&mut self, directory: &Path) -> Result<()> {
        let Some(entries) = &mut self.services else { return Ok(()) };
        let has_compose = self.compose.is_some();
        let is_known = |entry: &mut Text| !has_compose || entry.get_ref().contains("://");
        let known = Vec::from_iter(entries.get_mut().extract_if(.., is_known));
        if entries.get_ref().is_empty() && !known.is_empty() {
            self.services = None;
        }

        let mut servers = BTreeMap::<u16, Server>::new();
        for entry in known {
            let service: KnownService = entry.locate(entry.get_ref().parse())?;
            if let Some(server) = servers.get(&service.port) {
                entry.locate(self.add_database(server, &service))?;
            } else {
                servers.insert(service.port, self.add_known_service(&service, &entry, directory)?);
            }
        }
        Ok(())
    }

    /// Makes a `server` also create the database and the user of another `service` on its port.
    fn add_database(&mut self, server: &Server, service: &KnownService) -> Result<()> {
        let is_init = |name: &Text| name.get_ref() == INIT_FILE;
        let added =
            group(service, server.installed).files.into_iter().find(|(name, _)| is_init(name));
        let machine = self.machines.get_mut(&server.name).expect("it has just been added");
        let own = machine.files.iter_mut().find(|(name, _)| is_init(name));
        match (own, added) {
            (Some((_, own)), Some((_, added))) if server.wanted == service.product => {
                own.get_mut().push_str(added.get_ref());
                Ok(())
            }
            _ => Err(Diagnostic::new(format!("two services use the port {}", service.port))
                .hint("leave one out, or give it a URL with another port")),
        }
    }

    fn add_known_service(
        &mut self,
        service: &KnownService,
        entry: &Text,
        directory: &Path,
    ) -> Result<Server> {
        let text = |value: String| Spanned::new(entry.span(), value);
        let product = entry.locate(self.find_installation(service.product, entry, directory))?;

        let mut name = service.product.name.clone();
        if self.machines.contains_key(&text(name.clone())) {
            name += &service.port.to_string();
        }
        let mut group = group(service, product);
        if !service.is_local() && service.host != name {
            group.aliases.push(text(service.host.clone()));
        }
        // The file's own variables take precedence, and so do those of an earlier service.
        for (variable, value) in service.variables(&name) {
            self.environment.entry(text(variable)).or_insert_with(|| text(escape(&value)));
        }
        let name = text(name);
        self.machines.insert(name.clone(), group);
        Ok(Server { name, wanted: service.product, installed: product })
    }

    /// Returns the `wanted` product if it is installed, or else its substitute. Adds the directory of
    /// the executables to `path` if they need that.
    fn find_installation(
        &mut self,
        wanted: &'static Product,
        entry: &Text,
        directory: &Path,
    ) -> Result<&'static Product> {
        let substitute = wanted.substitute.as_deref().and_then(table::named);
        for product in std::iter::once(wanted).chain(substitute) {
            let mut lookup = Lookup::new(directory);
            // The builder reports a directory that is missing.
            for own in &self.path {
                lookup.search(own.get_ref()).ok();
            }
            // Debian has no program on `PATH`, or only a wrapper that needs to be root.
            let is_of_system = |path: &PathBuf| path.starts_with("/usr/sbin");
            if lookup.candidates(&product.program).first().is_none_or(is_of_system)
                && let Some(debian) = &product.directory
                && lookup.search(debian).is_ok()
            {
                self.path.push(Spanned::new(entry.span(), debian.clone()));
            }
            let Some(found) = lookup.candidates(&product.program).into_iter().next() else {
                continue;
            };
            // MariaDB also installs itself under the name of MySQL, but needs other options.
            let real = fs::canonicalize(&found).unwrap_or(found);
            if substitute.is_none_or(|other| other == product || !real.ends_with(&other.program)) {
                return Ok(product);
            }
        }
        let Product { title, program, package, .. } = wanted;
        let hint = format!("install it, as with `apt-get install {package}`, or add it to `PATH`");
        Err(Diagnostic::new(format!("{title} is not installed: there is no `{program}`"))
            .hint(hint))
    }
}

/// The machine on which `product` provides the `service`.
pub(super) fn group(service: &KnownService, product: &Product) -> Group {
    let keys = product.machine.replace("{port}", &service.port.to_string());
    let mut group: Group = toml::from_str(&keys).expect("a test has parsed each row");
    for text in group.files.values_mut().chain(group.environment.values_mut()) {
        // The builder fills in the placeholders of the machine later.
        *text.get_mut() = escape(&service.fill(text.get_ref()));
    }
    Group { trusted: true, published_port: Some(service.port), ..group }
}
