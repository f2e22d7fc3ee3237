//! An account behind a streaming call of gRPC. Nothing in it knows about the simulation.

use std::error::Error;
use std::sync::Arc;

use prost::Message;
use tokio::fs::{self, File};
use tokio::io;
use tokio::sync::Mutex;
use tokio_stream::{Stream, StreamExt};
use tonic::transport::Server;
use tonic::{Request, Response, Streaming};

tonic::include_proto!("bank");

pub type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

pub async fn serve() -> Result<()> {
    let account = match fs::read("account").await {
        Ok(bytes) => Account::decode(&*bytes)?,
        Err(_) => Account::default(),
    };
    let service = bank_server::BankServer::new(Shared(Arc::new(Mutex::new(account))));
    Ok(Server::builder().add_service(service).serve("0.0.0.0:50051".parse()?).await?)
}

struct Shared(Arc<Mutex<Account>>);

#[tonic::async_trait]
impl bank_server::Bank for Shared {
    type AddStream = std::pin::Pin<Box<dyn Stream<Item = tonic::Result<Balance>> + Send>>;

    async fn add(
        &self,
        deposits: Request<Streaming<Deposit>>,
    ) -> tonic::Result<Response<Self::AddStream>> {
        let account = Arc::clone(&self.0);
        let balances = deposits.into_inner().then(move |deposit| {
            let account = Arc::clone(&account);
            async move { Ok(account.lock().await.add(deposit?).await?) }
        });
        Ok(Response::new(Box::pin(balances)))
    }
}

impl Account {
    async fn add(&mut self, Deposit { amount, key }: Deposit) -> io::Result<Balance> {
        if let Some(&amount) = self.balances.get(&key) {
            return Ok(Balance { amount });
        }
        self.balance += amount;
        if key != 0 {
            self.balances.insert(key, self.balance);
        }
        self.save().await?;
        Ok(Balance { amount: self.balance })
    }

    /// Replaces the file by one that is complete and durable.
    async fn save(&self) -> io::Result<()> {
        fs::write("new-account", self.encode_to_vec()).await?;
        File::open("new-account").await?.sync_all().await?;
        fs::rename("new-account", "account").await?;
        File::open(".").await?.sync_all().await
    }
}
