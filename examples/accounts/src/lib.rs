//! Accounts in an embedded database. Nothing in it knows about the simulation.

use std::error::Error;
use std::fs::{self, File};
use std::sync::Arc;

use redb::{Database, Durability, ReadableTable, TableDefinition};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

pub type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const BALANCES: TableDefinition<'_, u8, u64> = TableDefinition::new("balances");

pub async fn serve(durability: Durability) -> Result<()> {
    let database = Arc::new(open()?);
    let listener = TcpListener::bind("0.0.0.0:6000").await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(answer(stream, Arc::clone(&database), durability));
    }
}

/// After a crash during its creation, `redb` refuses a file for ever. So it gets its name later.
fn open() -> Result<Database> {
    if !fs::exists("accounts.redb")? {
        if fs::exists("draft.redb")? {
            fs::remove_file("draft.redb")?;
        }
        drop(Database::create("draft.redb")?);
        fs::rename("draft.redb", "accounts.redb")?;
        File::open(".")?.sync_all()?;
    }
    Ok(Database::open("accounts.redb")?)
}

/// Reads an account and an amount, and replies with the new balance.
async fn answer(
    mut stream: TcpStream,
    database: Arc<Database>,
    durability: Durability,
) -> Result<()> {
    let (account, amount) = (stream.read_u8().await?, stream.read_u8().await?);
    let balance = add(&database, durability, account, amount)?;
    Ok(stream.write_u64(balance).await?)
}

fn add(database: &Database, durability: Durability, account: u8, amount: u8) -> Result<u64> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(durability)?;
    let mut balances = transaction.open_table(BALANCES)?;
    let balance = balances.get(account)?.map_or(0, |balance| balance.value()) + u64::from(amount);
    balances.insert(account, balance)?;
    drop(balances);
    transaction.commit()?;
    Ok(balance)
}
