//! The built-in clients that translate the operations of a model into the commands of a database.
//!
//! The key `driver` of `[workload.model]` selects one. Each is a Python program whose files are
//! embedded in this executable and installed on the machines. The first file is the entry point,
//! and `module` is what the host's Python must be able to import.

use crate::shared::driver::{Driver, Module, driver_files};

pub(super) const DRIVERS: [Driver; 4] = [
    Driver {
        name: "etcd",
        files: driver_files!["etcd_client.py", "etcd_connection.py", "driver.py", "common.py"],
        module: Module::STANDARD,
    },
    Driver {
        name: "postgres",
        files: driver_files![
            "postgres_client.py",
            "postgres_connection.py",
            "driver.py",
            "common.py",
            "sql.py"
        ],
        module: Module::PSYCOPG,
    },
    Driver {
        name: "redis",
        files: driver_files!["redis_client.py", "redis_connection.py", "driver.py", "common.py"],
        module: Module::STANDARD,
    },
    Driver {
        name: "sqlite",
        files: driver_files![
            "sqlite_client.py",
            "sqlite_server.py",
            "driver.py",
            "common.py",
            "sql.py"
        ],
        module: Module { name: "_sqlite3", ..Module::STANDARD },
    },
];

/// Whether a driver implements the operations of a model.
pub(super) fn supports(driver: &str, model: &str) -> bool {
    match model {
        "register" | "set" | "counter" | "lock" | "list-append" => true,
        "watch" => driver == "etcd",
        _ => false,
    }
}

/// Whether a driver must first run with `--setup`, to create its tables.
pub(super) fn needs_setup(driver: &str) -> bool {
    driver == "postgres"
}
