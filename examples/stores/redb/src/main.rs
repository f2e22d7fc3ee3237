//! Runs each line that it gets as one transaction of redb. ` ; ` separates its operations.

use std::error::Error;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use redb::{
    CompactionMode, Database, MultimapTableDefinition, ReadableDatabase as _,
    ReadableMultimapTable as _, ReadableTable as _, TableDefinition, WriteTransaction,
};
use serde_json::{Value, json};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn table(name: &str) -> TableDefinition<'_, u32, &'static str> {
    TableDefinition::new(name)
}

fn multimap(name: &str) -> MultimapTableDefinition<'_, u32, &'static str> {
    MultimapTableDefinition::new(name)
}

/// `x*3` is `xxx`.
fn value(word: &str) -> Result<String> {
    let (text, count) = word.split_once('*').unwrap_or((word, "1"));
    Ok(text.repeat(count.parse()?))
}

fn change(transaction: &mut WriteTransaction, words: &[&str]) -> Result<()> {
    match *words {
        ["insert", name, key, word] => {
            transaction.open_table(table(name))?.insert(key.parse::<u32>()?, &*value(word)?)?;
        }
        ["fill", name, count, word] => {
            let (mut table, value) = (transaction.open_table(table(name))?, value(word)?);
            (0..count.parse()?).try_for_each(|key| table.insert(key, &*value).map(drop))?;
        }
        ["remove", name, key] => {
            drop(transaction.open_table(table(name))?.remove(key.parse::<u32>()?)?)
        }
        ["pop", name] => drop(transaction.open_table(table(name))?.pop_first()?),
        ["retain", name, step] => {
            let step: u32 = step.parse()?;
            transaction.open_table(table(name))?.retain(|key, _| key % step == 0)?;
        }
        ["add", name, key, word] => {
            let mut table = transaction.open_multimap_table(multimap(name))?;
            table.insert(key.parse::<u32>()?, &*value(word)?)?;
        }
        ["take", name, key, word] => {
            let mut table = transaction.open_multimap_table(multimap(name))?;
            table.remove(key.parse::<u32>()?, &*value(word)?)?;
        }
        ["rename", old, new] => transaction.rename_table(table(old), table(new))?,
        ["delete", name] => drop(transaction.delete_table(table(name))?),
        ["savepoint"] => drop(transaction.persistent_savepoint()?),
        [verb @ ("rewind" | "release")] => {
            let id = transaction.list_persistent_savepoints()?.max().ok_or("no savepoint")?;
            if verb == "release" {
                transaction.delete_persistent_savepoint(id)?;
            } else {
                transaction.restore_savepoint(&transaction.get_persistent_savepoint(id)?)?;
            }
        }
        ["two-phase"] => transaction.set_two_phase_commit(true),
        ["quick-repair"] => transaction.set_quick_repair(true),
        _ => return Err("rolled back".into()),
    }
    Ok(())
}

fn run(database: &mut Database, line: &str) -> Result<Value> {
    let mut rows = Vec::new();
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["compact", "balanced"] => return Ok(database.compact(CompactionMode::Balanced)?.into()),
        ["compact", "maximum"] => return Ok(database.compact(CompactionMode::Maximum)?.into()),
        ["check"] => assert!(database.check_integrity()?, "the database needed a repair"),
        ["read", name] => {
            for row in database.begin_read()?.open_table(table(name))?.iter()? {
                rows.push(row.map(|(key, value)| json!([key.value(), value.value()]))?);
            }
        }
        ["read-multimap", name] => {
            for row in database.begin_read()?.open_multimap_table(multimap(name))?.iter()? {
                let (key, values) = row?;
                for value in values {
                    rows.push(json!([key.value(), value?.value()]));
                }
            }
        }
        _ => {
            let mut transaction = database.begin_write()?;
            for operation in line.split(" ; ") {
                change(&mut transaction, &operation.split(' ').collect::<Vec<_>>())?;
            }
            transaction.commit()?;
        }
    }
    Ok(rows.into())
}

fn main() -> Result<()> {
    let cache = std::env::args().nth(1).ok_or("usage: redb-server CACHE_BYTES")?.parse()?;
    let mut database = Database::builder().set_cache_size(cache).create("data.redb")?;
    // The crate does not sync the name of a new file.
    std::fs::File::open(".")?.sync_all()?;
    for connection in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        let mut connection = &connection?;
        for line in BufReader::new(connection).lines().map_while(std::result::Result::ok) {
            let reply = run(&mut database, &line);
            let reply =
                reply.map_or_else(|error| format!("error: {error}\n"), |it| format!("{it}\n"));
            connection.write_all(reply.as_bytes()).ok();
        }
    }
    Ok(())
}
