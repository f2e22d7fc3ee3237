//! The part of etcd's interface that the comparison needs.

use std::io;

use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Empty {}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// A connection to a node of etcd.
#[derive(Clone)]
pub struct Etcd(Grpc<Channel>);

impl Etcd {
    pub async fn open(port: u16) -> io::Result<Self> {
        let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{port}"));
        let endpoint = endpoint.map_err(io::Error::other)?.tcp_nodelay(true);
        Ok(Self(Grpc::new(endpoint.connect().await.map_err(io::Error::other)?)))
    }

    async fn call<Q, A>(&mut self, path: &'static str, request: Q) -> io::Result<A>
    where
        Q: Message + Send + Sync + 'static,
        A: Message + Default + Send + Sync + 'static,
    {
        self.0.ready().await.map_err(io::Error::other)?;
        let path = PathAndQuery::from_static(path);
        let request = tonic::Request::new(request);
        let reply = self.0.unary(request, path, ProstCodec::<Q, A>::default()).await;
        reply.map(tonic::Response::into_inner).map_err(io::Error::other)
    }

    pub async fn put(&mut self, key: &str, value: &str) -> io::Result<()> {
        let request = PutRequest { key: key.into(), value: value.into() };
        self.call::<_, Empty>("/etcdserverpb.KV/Put", request).await.map(drop)
    }

    pub async fn get(&mut self, key: &str) -> io::Result<()> {
        let request = RangeRequest { key: key.into() };
        let reply = self.call::<_, RangeResponse>("/etcdserverpb.KV/Range", request).await?;
        if reply.count == 1 { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    pub async fn is_leader(&mut self) -> io::Result<bool> {
        let status: Status = self.call("/etcdserverpb.Maintenance/Status", Empty {}).await?;
        Ok(status.header.is_some_and(|header| header.member == status.leader))
    }
}
