//! TLS 1.3 on the port for clients and on the port for nodes.
//!
//! A node has one certificate for both. To other nodes, it proves that it belongs to the cluster:
//! the certificate comes from the authority for nodes, and is valid for a host in `--nodes`.

mod expiry;

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use rustls::client::verify_server_name;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, InvalidMessage, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use vsr_node::transport::{Handshake, Secured, Stream};

use crate::failed::Failed;
use crate::identity::Identity;
use expiry::Expiry;

/// The files for TLS, in the PEM format.
#[derive(Clone, Debug, Args)]
pub(crate) struct TlsFiles {
    /// The certificate of this node, and its chain. Both ports then accept only TLS
    #[arg(long, requires_all = ["tls_key", "tls_node_ca"])]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert
    #[arg(long, requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// The authorities that sign the certificates of nodes
    #[arg(long, requires = "tls_cert")]
    tls_node_ca: Option<PathBuf>,
    /// The authorities that sign the certificates of clients. Each client then needs one
    #[arg(long, requires = "tls_cert")]
    pub(crate) tls_client_ca: Option<PathBuf>,
}

pub(crate) struct Tls {
    clients: TlsAcceptor,
    nodes: Arc<dyn Handshake>,
    expiries: Vec<Expiry>,
}

impl Tls {
    /// Begins to watch the certificates. Returns the handshakes for clients and for nodes.
    pub(crate) fn start(self) -> (TlsAcceptor, Arc<dyn Handshake>) {
        for expiry in self.expiries {
            tokio::spawn(expiry.watch());
        }
        (self.clients, self.nodes)
    }
}

/// Mutual TLS between nodes.
#[derive(Debug)]
struct Nodes {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    hosts: Vec<ServerName<'static>>,
}

impl TlsFiles {
    /// `None` without TLS. It fails if the other nodes would refuse the certificate.
    pub(crate) fn read(&self, identity: &Identity) -> Result<Option<Tls>, Failed> {
        let (Some(cert), Some(key_file), Some(node_ca)) =
            (&self.tls_cert, &self.tls_key, &self.tls_node_ca)
        else {
            return Ok(None);
        };
        let chain = certificates(cert)?;
        let key = PrivateKeyDer::from_pem_file(key_file).map_err(invalid(key_file))?;
        let hosts = identity.nodes.iter().map(|address| host(address));
        let hosts: Vec<_> = hosts
            .collect::<Result<_, _>>()
            .map_err(|it| Failed::Input(format!("--nodes: {it}")))?;

        let (roots, of_nodes) = authorities(node_ca)?;
        let verified = of_nodes.verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
        verified.map_err(invalid(cert))?;
        check_host(&chain[0], &hosts[usize::from(identity.index)]).map_err(invalid(cert))?;
        let of_clients = match &self.tls_client_ca {
            Some(path) => authorities(path)?.1,
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let mut expiries = Vec::new();
        for file in [cert, node_ca].into_iter().chain(&self.tls_client_ca) {
            expiries.extend(Expiry::of(file, &certificates(file)?, &*of_nodes));
        }

        let server = |verifier| {
            let builder = ServerConfig::builder_with_provider(provider());
            let builder = builder.with_safe_default_protocol_versions()?;
            builder
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain.clone(), key.clone_key())
        };
        let client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map(|builder| builder.with_root_certificates(roots))
            .and_then(|builder| builder.with_client_auth_cert(chain.clone(), key.clone_key()));
        let clients = Arc::new(server(of_clients).map_err(invalid(key_file))?).into();
        let server = Arc::new(server(of_nodes).map_err(invalid(key_file))?);
        let client = Arc::new(client.map_err(invalid(key_file))?);
        Ok(Some(Tls { clients, nodes: Arc::new(Nodes { server, client, hosts }), expiries }))
    }
}

impl Handshake for Nodes {
    fn connect<'a>(&'a self, address: &'a str, stream: TcpStream) -> Secured<'a> {
        Box::pin(async move {
            let connector = TlsConnector::from(Arc::clone(&self.client));
            let stream = connector.connect(host(address)?, stream).await.map_err(explain)?;
            let stream: Box<dyn Stream> = Box::new(stream);
            Ok(stream)
        })
    }

    fn accept(&self, stream: TcpStream) -> Secured<'_> {
        Box::pin(async move {
            let acceptor = TlsAcceptor::from(Arc::clone(&self.server));
            let stream = acceptor.accept(stream).await.map_err(explain)?;
            // The authority may sign other certificates too, such as those of clients.
            let theirs = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let is_node = |theirs| self.hosts.iter().any(|host| check_host(theirs, host).is_ok());
            if !theirs.is_some_and(is_node) {
                let text = "the certificate is valid for no host in --nodes";
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            let stream: Box<dyn Stream> = Box::new(stream);
            Ok(stream)
        })
    }
}

/// Names the likely cause of a failed handshake.
fn explain(error: io::Error) -> io::Error {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    let is_plain =
        inner == Some(&rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType));
    let is_closed =
        matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
    let text = match (is_plain, is_closed) {
        (true, _) => "the other side does not use TLS",
        (_, true) => "the other side has left the TLS handshake. It may run without --tls-cert",
        _ => return error,
    };
    io::Error::new(error.kind(), text)
}

/// The host in a `host:port`.
fn host(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned())
        .map_err(|error| io::Error::other(format!("{address}: {error}")))
}

fn check_host(
    certificate: &CertificateDer<'_>,
    host: &ServerName<'_>,
) -> Result<(), rustls::Error> {
    verify_server_name(&ParsedCertificate::try_from(certificate)?, host)
}

/// The certificates in a file. There is at least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failed> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let all: Vec<_> = all.map_err(invalid(path))?;
    if all.is_empty() { Err(invalid(path)("there is no certificate")) } else { Ok(all) }
}

/// The authorities in a file, and the check that a caller has a certificate of one of them.
fn authorities(path: &Path) -> Result<(Arc<RootCertStore>, Arc<dyn ClientCertVerifier>), Failed> {
    let mut roots = RootCertStore::empty();
    certificates(path)?.into_iter().try_for_each(|it| roots.add(it)).map_err(invalid(path))?;
    let roots = Arc::new(roots);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
    Ok((roots, verifier.build().map_err(invalid(path))?))
}

#[expect(deprecated, reason = "`ring` has no post-quantum key exchange, but builds much faster")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn invalid<E: Display>(path: &Path) -> impl Fn(E) -> Failed {
    move |error| Failed::Input(format!("{}: {error}", path.display()))
}
