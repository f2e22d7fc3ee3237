//! Checks the file, and turns each kind of machine into its machines.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::scenario::Profile;
use protosim_kernel::Command;
use protosim_linux::Options;
use regex::Regex;

use super::drivers::Driver;
use super::lookup::Lookup;
use super::manifest::{self, Kind, Manifest, ModelName, OneOrMany, Spanned, Table, Text};
use super::mix::level_word;
use super::placeholders::{Values, fill};
use super::{FaultKind, Flags, Load, MACHINES_MAX, Mistake, Mix, Model};
use super::{Plan, Program, Project, Readiness, Settings, Workload};
use crate::programs::oracle::Oracle;

pub(super) type Result<T> = std::result::Result<T, Mistake>;

/// The environment of all programs, unless the file replaces a variable.
pub(super) const ENVIRONMENT: [(&str, &str); 4] = [
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/assertions"),
    ("HOME", "/home/user"),
    ("LANG", "C.UTF-8"),
    // Python would keep its output in a buffer, so reports would lack it.
    ("PYTHONUNBUFFERED", "1"),
];

/// The range of all durations in the file.
const SPANS: RangeInclusive<Span> = Span::from_ms(1)..=Span::from_secs(3_600);

/// The usual share of runs that begin before the programs start. Each may cost as much as twenty
/// others.
pub(super) const BOOT_PPM: u32 = 25_000;

/// A server before its commands are resolved.
struct Server<'a> {
    name: String,
    kind: &'a Text,
    table: &'a Kind,
    index: u8,
}

struct Resolver<'a> {
    manifest: &'a Manifest,
    servers: Vec<Server<'a>>,
    lookup: Lookup,
    /// The placeholders and the environment of the current machine.
    values: Values,
    environment: BTreeMap<String, String>,
    files: Vec<(String, String)>,
    /// The built-in client, and the start of its command.
    driver: Option<(&'static Driver, String)>,
}

pub(super) fn project(
    manifest: &Manifest,
    directory: &Path,
    settings: &Settings,
) -> Result<Project> {
    let servers = servers(manifest)?;
    let mut values = common_values(manifest, &servers, directory)?;
    values.extend(settings.clone());
    let root = manifest.root.as_ref().map(|root| {
        let path = directory.join(at(root, fill(root.get_ref(), &values))?);
        let missing = |error| format!("cannot read the image {}: {error}", path.display());
        at(root, path.canonicalize().map_err(missing))
    });
    let root = root.transpose()?;
    let mut lookup = Lookup::new(directory, root.clone());
    for text in &manifest.visible {
        at(text, fill(text.get_ref(), &values).and_then(|it| lookup.show(&it)))?;
    }
    for text in &manifest.path {
        at(text, fill(text.get_ref(), &values).and_then(|it| lookup.search(&it)))?;
    }
    let (environment, files) = (BTreeMap::new(), Vec::new());
    let mut resolver =
        Resolver { manifest, servers, lookup, values, environment, files, driver: None };
    resolver.find_driver()?;
    let timeout = within(&manifest.timeout, SPANS, Span::from_secs(1))?;
    let recovery = timeout.times(30).max(Span::from_secs(30));
    let mut machines: Vec<Plan> =
        (0..resolver.servers.len()).map(|place| resolver.server(place)).collect::<Result<_>>()?;
    let workload = resolver.workload(timeout, &mut machines)?;
    let names = resolver.servers.iter().flat_map(|it| [it.kind.get_ref(), &it.name]);
    let mut roles: Vec<&str> = names.map(|name| &*name.clone().leak()).collect();
    roles.extend(["leader", "follower"]);
    let (root, shared) = (root.unwrap_or_else(|| "/".into()), resolver.lookup.visible());
    Ok(Project {
        machines,
        servers: small(resolver.servers.len()),
        roles,
        workload,
        timeout,
        recovery: within(&manifest.recovery, SPANS, recovery)?,
        faults: manifest.faults.clone().unwrap_or_else(|| FaultKind::ALL.into()),
        boot_faults: manifest.boot_faults.unwrap_or(true),
        splits: manifest.split_segments,
        profile: Profile::Swarm,
        oracle: Oracle::default(),
        host: Options { root, shared, ..Options::default() },
        flags: Flags::default(),
        sources: Vec::new(),
        seeds_per_boot: within(&manifest.seeds_per_boot, 1..=1_000_000, 16)?,
        boot_ppm: match &manifest.boot_percent {
            None => BOOT_PPM,
            percent => within(percent, 0..=100, 0)? * 10_000,
        },
        wrong_clocks: manifest.wrong_clocks,
        source: None,
    })
}

/// Gives an error its place.
pub(super) fn at<T, V>(value: &Spanned<V>, result: std::result::Result<T, String>) -> Result<T> {
    result.map_err(|message| Mistake::new(value.span(), message))
}

pub(super) fn refuse<T, V>(value: &Spanned<V>, message: impl Into<String>) -> Result<T> {
    at(value, Err(message.into()))
}

/// The value of an optional key with a limited range.
#[expect(clippy::ref_option, reason = "each caller passes a field of the file")]
pub(super) fn within<T: Copy + Display + Ord>(
    value: &Option<Spanned<T>>,
    range: RangeInclusive<T>,
    default: T,
) -> Result<T> {
    match value {
        Some(value) if !range.contains(value.get_ref()) => {
            refuse(value, format!("expected {} to {}", range.start(), range.end()))
        }
        Some(value) => Ok(*value.get_ref()),
        None => Ok(default),
    }
}

pub(super) fn small(count: usize) -> u8 {
    u8::try_from(count).expect("a cluster has few machines")
}

/// The address of the machine at this place of the cluster.
pub(crate) fn address(place: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, small(place + 1))
}

/// The servers in the order of the file.
fn servers(manifest: &Manifest) -> Result<Vec<Server<'_>>> {
    let mut kinds: Vec<_> = manifest.machines.iter().collect();
    kinds.sort_by_key(|(name, _)| name.span().start);
    let mut servers = Vec::<Server<'_>>::new();
    for (kind, table) in kinds {
        let word = kind.get_ref();
        let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
        if !word.starts_with(|it: char| it.is_ascii_lowercase()) || !word.chars().all(is_plain) {
            return refuse(kind, "this is a host name: use lowercase letters, digits and `-`");
        }
        if word.strip_prefix(['c', 'n', 'r']).is_some_and(|rest| rest.parse::<u8>().is_ok()) {
            return refuse(kind, "this name is reserved for machines in scenarios: choose another");
        }
        for index in 0..within(&table.count, 1..=small(MACHINES_MAX), 1)? {
            let name = if table.count.is_some() { format!("{word}-{index}") } else { word.clone() };
            if servers.iter().any(|other| other.name == name) {
                return refuse(kind, format!("two machines are called `{name}`"));
            }
            servers.push(Server { name, kind, table, index });
        }
        if servers.len() > MACHINES_MAX {
            return refuse(kind, format!("a cluster has at most {MACHINES_MAX} machines"));
        }
    }
    if servers.is_empty() {
        return Err(Mistake::new(0..0, "there are no machines: add a table `[machines.NAME]`"));
    }
    Ok(servers)
}

/// The placeholders that are equal on all machines.
fn common_values(manifest: &Manifest, servers: &[Server<'_>], directory: &Path) -> Result<Values> {
    let mut values = Values::new();
    for (name, list) in &manifest.parameters {
        let Some(first) = list.get_ref().0.first() else { return refuse(list, "expected a value") };
        values.insert(name.clone(), first.0.clone());
    }
    values.insert("dir".to_owned(), directory.display().to_string());
    for (place, server) in servers.iter().enumerate() {
        let address = address(place).to_string();
        for (list, item) in [("names", &server.name), ("addresses", &address)] {
            let list = values.entry(format!("{list}.{}", server.kind.get_ref())).or_default();
            *list += &format!("{}{item}", if list.is_empty() { "" } else { "," });
        }
        values.insert(format!("address.{}", server.name), address);
    }
    Ok(values)
}

impl Resolver<'_> {
    /// Makes a machine the current one.
    fn enter(&mut self, place: usize, name: &str, index: u8, tables: [&Table; 2]) -> Result<()> {
        let own = [name.to_owned(), index.to_string(), address(place).to_string()];
        self.values.extend(["name", "index", "address"].map(str::to_owned).into_iter().zip(own));
        let [environment, files] = tables;
        let defaults = ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.environment = defaults.into();
        for (name, value) in self.manifest.environment.iter().chain(environment) {
            self.environment.insert(name.get_ref().clone(), self.text(value)?);
        }
        self.files = self.driver.iter().flat_map(|(driver, _)| driver.files()).collect();
        for (path, contents) in files {
            let absolute = Path::new("/data").join(self.text(path)?).display().to_string();
            self.files.push((absolute, self.text(contents)?));
        }
        Ok(())
    }

    fn text(&self, text: &Text) -> Result<String> {
        at(text, fill(text.get_ref(), &self.values))
    }

    fn pattern(&self, text: &Text) -> Result<Regex> {
        let invalid = |error: regex::Error| {
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("invalid regular expression: {reason}")
        };
        at(text, Regex::new(&self.text(text)?).map_err(invalid))
    }

    fn program_at(&mut self, text: &str, place: Range<usize>) -> Result<Program> {
        let is_own =
            |path: &str| path.starts_with("/data/") || self.files.iter().any(|it| it.0 == path);
        let command = fill(text, &self.values).and_then(|text| self.lookup.command(&text, is_own));
        let (name, arguments) = command.map_err(|message| Mistake::new(place, message))?;
        let mut environment = self.environment.clone();
        environment.entry("PATH".to_owned()).or_insert_with(|| self.lookup.path());
        let (environment, directory) = (environment.into_iter().collect(), "/data".to_owned());
        Ok(Program { name, command: Command { arguments, environment, directory } })
    }

    fn program(&mut self, text: Option<&Text>) -> Result<Option<Program>> {
        text.map(|text| self.program_at(text.get_ref(), text.span())).transpose()
    }

    fn programs(&mut self, texts: Option<&Spanned<OneOrMany<String>>>) -> Result<Vec<Program>> {
        let Some(texts) = texts else { return Ok(Vec::new()) };
        texts.get_ref().0.iter().map(|text| self.program_at(text, texts.span())).collect()
    }

    /// The servers of a kind, or the one with this name.
    fn select(&self, word: &Text) -> Result<Vec<u8>> {
        let is_meant = |it: &Server<'_>| it.kind == word || it.name == *word.get_ref();
        let places = (0..).zip(&self.servers).filter(|(_, it)| is_meant(it));
        let places: Vec<u8> = places.map(|(place, _)| place).collect();
        if places.is_empty() {
            let kinds: Vec<&str> =
                self.manifest.machines.keys().map(|it| &**it.get_ref()).collect();
            return refuse(word, format!("no such machines. The file has: {}", kinds.join(", ")));
        }
        Ok(places)
    }

    fn server(&mut self, place: usize) -> Result<Plan> {
        let Server { ref name, kind, table, index } = self.servers[place];
        let name = name.clone();
        self.enter(place, &name, index, [&table.environment, &table.files])?;
        let mut after = Vec::new();
        for word in &table.after {
            let places = self.select(word)?;
            // So no machines wait for each other.
            if places.iter().any(|other| {
                self.servers[usize::from(*other)].kind.span().start >= kind.span().start
            }) {
                return refuse(word, "a machine can only wait for those above it in the file");
            }
            after.extend(places.into_iter().map(NodeIndex::new));
        }
        let mut faults = self.manifest.faults.clone().unwrap_or_else(|| FaultKind::ALL.into());
        if let Some(own) = &table.faults {
            if own
                .get_ref()
                .iter()
                .any(|it| matches!(it, FaultKind::Partition | FaultKind::Packets))
            {
                return refuse(own, "network faults belong in the top-level key `faults`");
            }
            faults.clone_from(own.get_ref());
        }
        let forbidden = self.manifest.forbid.iter().chain(&table.forbid);
        Ok(Plan {
            name,
            kind: kind.get_ref().clone(),
            address: address(place),
            after,
            forbidden: forbidden.map(|text| self.pattern(text)).collect::<Result<_>>()?,
            setup: self.programs(table.setup.as_ref())?,
            run: self.programs(Some(&table.run))?,
            upgrade: self.programs(table.upgrade.as_ref())?,
            ready: Readiness {
                ports: table.ready.port.iter().flat_map(|ports| ports.0.clone()).collect(),
                log: table.ready.log.as_ref().map(|text| self.pattern(text)).transpose()?,
                probe: self.program(table.ready.command.as_ref())?,
                is_introduced: false,
            },
            check: self.program(table.check.as_ref())?,
            workload: None,
            scripts: BTreeMap::new(),
            restarts: table.restart,
            may_panic: table.restart,
            rolls_back: table.rollback,
            leader: table.leader.as_ref().map(|text| self.pattern(text)).transpose()?,
            faults,
            files: self.files.clone(),
        })
    }

    /// Adds the clients to `machines`.
    fn workload(&mut self, timeout: Span, machines: &mut Vec<Plan>) -> Result<Workload> {
        let mut workload = Workload {
            load: Load::None,
            servers: (0..small(machines.len())).collect(),
            requests: 100,
            duration: timeout.times(10),
            warmup: timeout,
            settle: Span::ZERO,
            give_up: timeout.times(10),
        };
        let Some(spanned) = &self.manifest.workload else { return Ok(workload) };
        let table = spanned.get_ref();
        let programs = [&table.driver, &table.client, &table.command];
        if programs.into_iter().flatten().count() != 1 {
            return refuse(spanned, "set exactly one of `driver`, `client` and `command`");
        }
        let count = within(&table.clients, 1..=31, if table.command.is_some() { 1 } else { 3 })?;
        if machines.len() + usize::from(count) > MACHINES_MAX {
            let message =
                format!("a cluster has at most {MACHINES_MAX} machines, with its clients");
            return refuse(spanned, message);
        }
        workload.load = match (&table.command, &table.model) {
            (None, None) if table.client.is_some() => {
                return refuse(spanned, format!("a client needs a `model`: {}", ModelName::list()));
            }
            (None, _) => Load::Operations(Mix::resolve(table, &self.values)?),
            (Some(_), Some(model)) => return refuse(model, "a `command` has no model"),
            (Some(_), None) => Load::Commands,
        };
        if let Some(servers) = &table.servers {
            let lists: Result<Vec<_>> = servers.iter().map(|word| self.select(word)).collect();
            workload.servers = lists?.concat();
        }
        for index in 0..count {
            let mut plan = self.client(table, index)?;
            self.drive(table, (&workload, timeout), &mut plan)?;
            machines.push(plan);
        }
        workload.requests = within(&table.requests, 1..=100_000, workload.requests)?;
        workload.duration = within(&table.duration, SPANS, workload.duration)?;
        workload.warmup = within(&table.warmup, SPANS, workload.warmup)?;
        workload.settle = within(&table.settle, SPANS, workload.settle)?;
        workload.give_up = within(&table.give_up, SPANS, workload.give_up)?;
        Ok(workload)
    }

    /// The first client also runs the setup and the check of the workload.
    fn client(&mut self, table: &manifest::Workload, index: u8) -> Result<Plan> {
        let (servers, name) = (small(self.servers.len()), format!("c{index}"));
        let place = usize::from(servers + index);
        self.enter(place, &name, index, [&table.environment, &table.files])?;
        let mut scripts = BTreeMap::new();
        for (name, text) in &table.scripts {
            scripts.insert(name.get_ref().clone(), self.program_at(text.get_ref(), text.span())?);
        }
        Ok(Plan {
            after: NodeIndex::first(servers + index.min(1)).collect(),
            setup: self.programs(table.setup.as_ref().filter(|_| index == 0))?,
            run: self.program(table.client.as_ref())?.into_iter().collect(),
            check: self.program(table.check.as_ref().filter(|_| index == 0))?,
            workload: self.program(table.command.as_ref())?,
            scripts,
            forbidden: self
                .manifest
                .forbid
                .iter()
                .map(|it| self.pattern(it))
                .collect::<Result<_>>()?,
            files: self.files.clone(),
            ..Plan::new(&name, "client", place)
        })
    }

    /// Finds the Python of the built-in client, if the workload has one.
    fn find_driver(&mut self) -> Result<()> {
        let Some(table) = self.manifest.workload.as_ref().map(|it| it.get_ref()) else {
            return Ok(());
        };
        let Some(text) = &table.driver else { return Ok(()) };
        let driver = at(text, Driver::named(text.get_ref()))?;
        self.enter(self.servers.len(), "c0", 0, [&table.environment, &table.files])?;
        // The programs of an image cannot be asked.
        let python = match self.manifest.root {
            Some(_) => "python3".into(),
            None => at(text, driver.python(&self.lookup.candidates("python3"), &self.environment))?,
        };
        let (client, server) = driver.commands(&python);
        self.values.extend(server.map(|command| (driver.name.to_owned(), command)));
        self.driver = Some((driver, client));
        Ok(())
    }

    /// Makes a client run the built-in driver. The options of the file come last, and so they win.
    fn drive(
        &mut self,
        table: &manifest::Workload,
        (workload, timeout): (&Workload, Span),
        plan: &mut Plan,
    ) -> Result<()> {
        let (Some((driver, command)), Some(text)) = (self.driver.clone(), &table.driver) else {
            return Ok(());
        };
        let model = ModelName::of(table, &self.values)?;
        if !driver.has(model) {
            return refuse(text, format!("this driver does not support `{}`", model.word()));
        }
        let name = |place: &u8| &*self.servers[usize::from(*place)].name;
        let servers = workload.servers.iter().map(name).collect::<Vec<_>>().join(",");
        let (model, millis) = (model.word(), timeout.percent(50).as_ns() / 1_000_000);
        let mut command =
            format!("{command} --model={model} --servers={servers} --timeout={millis}e-3");
        if let Load::Operations(Mix { model: Model::ListAppend(level), .. }) = workload.load {
            command += &format!(" --isolation={}", level_word(level));
        }
        command += &text.get_ref().trim_start()[driver.name.len()..];
        plan.run.push(self.program_at(&command, text.span())?);
        if driver.has_setup && plan.name == "c0" {
            plan.setup.push(self.program_at(&format!("{command} --setup"), text.span())?);
        }
        Ok(())
    }
}
