//! Finds the database servers of a simulated machine, and a command that logs in to each.
//!
//! The accounts are those that the test itself configures: the variables of the usual images, the
//! default administrators, and the logins of the application. Administrators come first, because
//! they see all tables.

use std::collections::BTreeMap;

use protosim_kernel::{Command, ListenAddress, Listener, Machine, Owner, User};

use super::{Access, Client, mysql, postgres, redis};
use crate::Traffic;
use crate::wire::{Account, Engine};

/// What differs between the kinds of servers.
pub(super) struct Product {
    pub(super) engine: Engine,
    /// The file names of the product's server programs.
    pub(super) servers: &'static [&'static str],
    /// The file names of the product's client programs.
    pub(super) clients: &'static [&'static str],
    /// The product's default administrators. An empty name leaves the choice to the client.
    pub(super) administrators: &'static [&'static str],
    /// The variable from which the client takes a password.
    pub(super) password_variable: &'static str,
    /// The client's option before the name of a user.
    pub(super) user_option: &'static str,
    /// The client's other options.
    pub(super) options: fn(&ListenAddress) -> Vec<String>,
    /// Logs in, and returns the names of the databases that are worth reading.
    pub(super) list: fn(&mut Machine, &Command) -> Result<Vec<String>, String>,
}

/// The databases of all servers, by name.
pub(super) fn detect(
    machine: &mut Machine,
    commands: &[&Command],
    traffic: &Traffic,
) -> Vec<(String, Access)> {
    let mut by_process = BTreeMap::<_, Vec<_>>::new();
    for listener in machine.listeners() {
        by_process.entry(listener.pid).or_default().push(listener);
    }

    let mut databases = Vec::new();
    for mut listeners in by_process.into_values() {
        // Servers trust their Unix sockets most. Extra sockets have longer names or higher ports.
        listeners.sort_by_key(|listener| match &listener.address {
            ListenAddress::Unix(path) => (0, path.len()),
            ListenAddress::Tcp(address) => (1, address.port().into()),
        });
        let name = listeners[0].program.rsplit('/').next().unwrap_or_default();
        let products = [&postgres::PRODUCT, &mysql::PRODUCT, &redis::PRODUCT];
        let Some(product) = products.into_iter().find(|product| product.servers.contains(&name))
        else {
            continue;
        };
        let accounts = accounts(machine, product, commands, traffic);
        match log_in(machine, product, &listeners[0], commands, &accounts) {
            Ok((login, mut names)) => {
                // The teardown of a suite may have dropped all tables, or the whole database.
                if names.is_empty() {
                    names.extend(traffic.filled_databases(product.engine).cloned());
                }
                let access = Access::Client(product.engine, login);
                databases.extend(names.into_iter().map(|name| (name, access.clone())));
            }
            Err(reason) => databases.push((
                format!("process {}", listeners[0].pid),
                Access::Failed(product.engine, reason),
            )),
        }
    }
    databases
}

/// The first command that the server accepts, and the names of its databases.
fn log_in(
    machine: &mut Machine,
    product: &Product,
    listener: &Listener,
    commands: &[&Command],
    accounts: &[Account],
) -> Result<(Command, Vec<String>), String> {
    let client = client(machine, product, listener, commands)?;
    let mut first_error = None;
    for Account { user, password } in accounts {
        let mut login = client.clone();
        if !user.is_empty() {
            login.arguments.extend([product.user_option.to_owned(), user.clone()]);
        }
        if !password.is_empty() {
            login.environment.push((product.password_variable.to_owned(), password.clone()));
        }
        // On a Unix socket, the server may compare the name with the owner of the process.
        if user == "root" {
            login.user.ids = Owner::ROOT;
        }
        match (product.list)(machine, &login) {
            Ok(names) => return Ok((login, names)),
            Err(error) => {
                tracing::debug!(engine = %product.engine, user, error, "a login has failed");
                first_error.get_or_insert(error);
            }
        }
    }
    Err(format!(
        "{}. If it needs a password, set {} in the environment of its machine",
        first_error.unwrap_or_default().trim_end_matches('.'),
        product.password_variable
    ))
}

/// The client program with its options, but without an account.
fn client(
    machine: &mut Machine,
    product: &Product,
    listener: &Listener,
    commands: &[&Command],
) -> Result<Command, String> {
    let variable = |name: &str| {
        let mut all = commands.iter().flat_map(|command| &command.environment);
        all.find(|(own, _)| own == name).map_or("", |(_, value)| value)
    };
    // The client next to the server has the same version, and is no wrapper script.
    let (directory, _) = listener.program.rsplit_once('/').unwrap_or_default();
    let path = format!("{directory}:{directory}/../bin:{}:/usr/bin", variable("PATH"));
    let environment = [("PATH", path.as_str()), ("LD_LIBRARY_PATH", variable("LD_LIBRARY_PATH"))];
    for name in product.clients {
        let command = Command {
            arguments: [vec![(*name).to_owned()], (product.options)(&listener.address)].concat(),
            environment: environment.map(|(name, value)| (name.into(), value.into())).into(),
            directory: "/".to_owned(),
            // As root, it must still reach a socket in the server's private directory.
            user: User { ids: listener.owner, capabilities: DAC_OVERRIDE, ..User::default() },
            ..Command::default()
        };
        if Client::start(machine, &command, &[]).is_ok() {
            return Ok(command);
        }
    }
    Err(format!("its machine has no `{}`", product.clients.join("` or `")))
}

/// The capability to ignore the permissions of files.
const DAC_OVERRIDE: u64 = 1 << 1;

/// The accounts to try, best first.
fn accounts(
    machine: &mut Machine,
    product: &Product,
    commands: &[&Command],
    traffic: &Traffic,
) -> Vec<Account> {
    let mut users: Vec<_> = product.administrators.iter().copied().map(str::to_owned).collect();
    let mut passwords = vec![String::new()];
    for (name, value) in commands.iter().flat_map(|command| &command.environment) {
        let list = match name.trim_end_matches("_FILE") {
            name if name.ends_with("_USER") || name.ends_with("_USERNAME") => &mut users,
            name if name.ends_with("PASSWORD") || name == product.password_variable => {
                &mut passwords
            }
            _ => continue,
        };
        // This is how images take the secrets of Compose.
        if name.ends_with("_FILE") {
            let contents = super::read_file(machine, value);
            list.push(String::from_utf8_lossy(&contents).trim_end().to_owned());
        } else {
            list.push(value.clone());
        }
    }
    // The image of Redis has no variable for its password. The option may be in a shell script.
    let arguments = commands.iter().flat_map(|command| &command.arguments);
    let words = arguments.flat_map(|argument| argument.split_whitespace());
    if let Some(word) = words.skip_while(|word| *word != "--requirepass").nth(1) {
        passwords.push(word.trim_matches(['"', '\'']).to_owned());
    }
    for account in traffic.accounts(product.engine) {
        users.push(account.user.clone());
        passwords.push(account.password.clone());
    }

    let mut accounts = Vec::new();
    for user in users {
        for password in &passwords {
            let account = Account { user: user.clone(), password: password.clone() };
            if !accounts.contains(&account) {
                accounts.push(account);
            }
        }
    }
    accounts
}
