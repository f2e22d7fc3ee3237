//! Reads MySQL and MariaDB through their client. They cannot turn a whole row into JSON, so the
//! query for each table is built from its columns.

use std::collections::BTreeMap;

use protosim_kernel::{Command, ListenAddress, Machine};
use serde_json::json;

use super::client::unexpected_output;
use super::server::Product;
use super::{Client, State, Table};
use crate::sql::quote;
use crate::wire::Engine;

pub(super) const PRODUCT: Product = Product {
    engine: Engine::MySql,
    servers: &["mariadbd", "mysqld"],
    clients: &["mariadb", "mysql"],
    administrators: &["root"],
    password_variable: "MYSQL_PWD",
    user_option: "--user",
    options,
    list,
};

const DATABASES: &str = "SELECT DISTINCT table_schema FROM information_schema.tables
    WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
    ORDER BY 1; SELECT 'end';\n";

/// Prints `[table, fact, column, detail]`. Joins would make MariaDB open the tables of all schemas.
const SCHEMA: &str = "SET sql_mode = 'NO_BACKSLASH_ESCAPES';
    SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
    START TRANSACTION READ ONLY;
    SELECT JSON_ARRAY(table_name, IF(extra LIKE '%auto_increment%', 'counter', 'column'),
        column_name, CONVERT(data_type USING utf8mb4))
      FROM information_schema.columns WHERE table_schema = DATABASE() ORDER BY ordinal_position;
    SELECT JSON_ARRAY(table_name, IF(constraint_name = 'PRIMARY', 'key', 'reference'),
        column_name, COALESCE(referenced_table_name, ''))
      FROM information_schema.key_column_usage WHERE table_schema = DATABASE()
        AND (constraint_name = 'PRIMARY' OR referenced_table_name IS NOT NULL)
      ORDER BY ordinal_position;
    SELECT JSON_ARRAY(table_name, 'derived', '', '') FROM information_schema.tables
      WHERE table_schema = DATABASE() AND table_type IN ('VIEW', 'SEQUENCE');
    SELECT 'end';\n";

fn options(address: &ListenAddress) -> Vec<String> {
    // MariaDB would spend a TLS handshake even on a Unix socket. MySQL ignores a `loose` option.
    let plain = "--no-defaults --batch --raw --unbuffered --skip-column-names --loose-skip-ssl \
        --default-character-set=utf8mb4 --max-allowed-packet=1G";
    let mut options: Vec<_> = plain.split(' ').map(str::to_owned).collect();
    match address {
        ListenAddress::Tcp(address) => {
            options
                .extend([format!("--host={}", address.ip()), format!("--port={}", address.port())]);
        }
        ListenAddress::Unix(path) => options.push(format!("--socket={path}")),
    }
    options
}

fn list(machine: &mut Machine, login: &Command) -> Result<Vec<String>, String> {
    Client::start(machine, login, &[])?.ask(DATABASES)
}

pub(super) fn dump(machine: &mut Machine, login: &Command, name: &str) -> Result<State, String> {
    let mut client = Client::start(machine, login, &["--database", name])?;
    match client.ask(SCHEMA) {
        Ok(facts) => client.ask_for_tables(&queries(&facts)?),
        Err(error) if error.contains("Unknown database") => Ok(State::default()),
        Err(error) => Err(error),
    }
}

/// The script that prints all tables, from the output of [`SCHEMA`].
fn queries(facts: &[String]) -> Result<String, String> {
    let mut tables = BTreeMap::<String, (Table, Vec<String>)>::new();
    for line in facts {
        let [name, fact, column, detail]: [String; 4] =
            serde_json::from_str(line).map_err(unexpected_output)?;
        let (table, fields) = tables.entry(name.clone()).or_default();
        match fact.as_str() {
            "column" => fields.push(field(&column, &detail)),
            "counter" => {
                fields.push(field(&column, &detail));
                table.generated.push(column);
            }
            "key" => table.key.push(column),
            "reference" => drop(table.references.insert(column, detail)),
            _ => drop(tables.remove(&name)),
        }
    }

    let mut script = String::new();
    for (name, (Table { key, generated, references, .. }, fields)) in tables {
        script += &format!(
            "SELECT {}; SELECT JSON_OBJECT({}) FROM {};\n",
            quote(&json!([name, key, generated, references]).to_string()),
            fields.join(", "),
            identifier(&name)
        );
    }
    Ok(script + "SELECT 'end';\n")
}

/// The two arguments of `JSON_OBJECT` for a column.
fn field(name: &str, data_type: &str) -> String {
    let column = identifier(name);
    let text = format!("CONVERT({column} USING utf8mb4)");
    let value = match data_type {
        "float" | "double" | "json" => column,
        // The addition drops the padding of `ZEROFILL`, which JSON does not allow.
        "bit" | "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" => {
            format!("{column} + 0")
        }
        // Many applications keep text in binary columns.
        "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => {
            let hex = format!("CONVERT(CONCAT('\\x', LOWER(HEX({column}))) USING utf8mb4)");
            format!("IF(HEX({text}) = HEX({column}), {text}, {hex})")
        }
        "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring"
        | "multipolygon" | "vector" => format!("HEX({column})"),
        _ => text,
    };
    format!("{}, {value}", quote(name))
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
