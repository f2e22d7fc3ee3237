//! Mutual TLS 1.3 between nodes, and between clients and nodes.
//!
//! A node has one certificate for both directions. The certificate proves that the node belongs to
//! the cluster: it comes from the CA for nodes, and is valid for one of the cluster's hosts.

mod expiry;

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::verify_server_name;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InvalidMessage, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::security::{Caller, Stream, host};
pub use expiry::Expiry;

/// The files for TLS, in the PEM format. Each file of a CA may hold several certificates.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The certificate of this process, and its chain. The certificate of a node must be valid for
    /// the node's host, and for both server and client authentication.
    pub certificate: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The CA that signs the certificates of nodes.
    pub node_ca: PathBuf,
    /// The CA that signs the certificates of clients. Such a certificate lets a process call the
    /// service, but not act as a node. Without this CA, a client needs the certificate of a node.
    pub client_ca: Option<PathBuf>,
}

/// The certificates of a node or a client, for [`Security::Tls`](super::Security::Tls).
#[derive(Clone, Debug)]
pub struct Tls {
    certificate_file: PathBuf,
    identity: Arc<CertifiedKey>,
    node_ca: Authority,
    client_ca: Option<Authority>,
    /// The configuration of the node's port.
    server: Arc<ServerConfig>,
    /// The configuration for calling a node.
    client: Arc<ClientConfig>,
    expiries: Vec<Expiry>,
}

/// The certificates of one or more CAs.
#[derive(Clone, Debug)]
struct Authority {
    roots: Arc<RootCertStore>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    ///
    /// When a file cannot be read, lacks its certificate or key, or the key is the wrong one.
    pub fn read(files: &TlsFiles) -> io::Result<Self> {
        let TlsFiles { certificate, key: key_file, node_ca, client_ca } = files;
        let key = PrivateKeyDer::from_pem_slice(read_pem(key_file)?.as_bytes());
        let key = key.map_err(|error| invalid(key_file)(format!("no private key: {error}")))?;
        let identity = CertifiedKey::from_der(certificates(certificate)?, key, &provider());
        let identity = Arc::new(identity.map_err(invalid(key_file))?);

        let all_cas: Vec<&Path> = [node_ca].into_iter().chain(client_ca).map(|it| &**it).collect();
        let callers = Authority::read(&all_cas)?;
        let node_ca = Authority::read(&[node_ca])?;
        let client_ca = client_ca.as_deref().map(|file| Authority::read(&[file])).transpose()?;

        let mut expiries = Vec::new();
        for file in [certificate.as_path()].into_iter().chain(all_cas) {
            expiries.extend(Expiry::of(file, &certificates(file)?, &*node_ca.verifier));
        }
        Ok(Self {
            certificate_file: certificate.clone(),
            server: server_config(&identity, callers.verifier),
            client: client_config(&identity, &node_ca),
            identity,
            node_ca,
            client_ca,
            expiries,
        })
    }

    /// Prepares for a program that serves its clients at a separate port, with its own protocol.
    ///
    /// Returns the acceptor for that port, which requires a certificate if there is a CA for
    /// clients. From then on, the node's own port accepts only nodes.
    pub fn split_off_clients(&mut self) -> TlsAcceptor {
        self.server = server_config(&self.identity, Arc::clone(&self.node_ca.verifier));
        let verifier = self.client_ca.take().map(|authority| authority.verifier);
        let verifier = verifier.unwrap_or_else(WebPkiClientVerifier::no_client_auth);
        server_config(&self.identity, verifier).into()
    }

    /// When the certificates in each file expire. A running node logs warnings about them.
    #[must_use]
    pub fn expiries(&self) -> &[Expiry] {
        &self.expiries
    }

    /// Checks that the other nodes will accept the certificate from the node at `address`.
    ///
    /// # Errors
    ///
    /// When the certificate has expired, is from another CA, or is for another host.
    pub fn check_node(&self, address: &str) -> io::Result<()> {
        let (chain, name) = (&self.identity.cert, server_name(address)?);
        let checked = self.node_ca.verify(chain).and_then(|()| check_host(&chain[0], &name));
        checked.map_err(invalid(&self.certificate_file))
    }

    /// Secures a connection to the node at `address`.
    pub(super) async fn connect(
        &self,
        address: &str,
        stream: TcpStream,
    ) -> io::Result<Box<dyn Stream>> {
        let connector = TlsConnector::from(Arc::clone(&self.client));
        Ok(Box::new(connector.connect(server_name(address)?, stream).await.map_err(explain)?))
    }

    /// Secures a connection from a client, or from a node at one of the `addresses`.
    pub(super) async fn accept(
        &self,
        addresses: &[String],
        stream: TcpStream,
    ) -> io::Result<(Box<dyn Stream>, Caller)> {
        let acceptor = TlsAcceptor::from(Arc::clone(&self.server));
        let stream = acceptor.accept(stream).await.map_err(explain)?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        // The CA for nodes may sign other certificates too, such as those of another cluster.
        let is_for = |address: &String| {
            server_name(address).is_ok_and(|name| check_host(&chain[0], &name).is_ok())
        };
        if self.node_ca.verify(chain).is_ok() && addresses.iter().any(is_for) {
            return Ok((Box::new(stream), Caller::Node));
        }
        if self.client_ca.as_ref().is_some_and(|authority| authority.verify(chain).is_ok()) {
            return Ok((Box::new(stream), Caller::Client));
        }
        let text = "the caller's certificate is not valid for any host of this cluster";
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    }
}

impl Authority {
    fn read(files: &[&Path]) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        for file in files {
            let added = certificates(file)?.into_iter().try_for_each(|it| roots.add(it));
            added.map_err(invalid(file))?;
        }
        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        Ok(Self { roots, verifier: verifier.build().map_err(io::Error::other)? })
    }

    /// Checks that the first certificate of a chain comes from this authority, and is valid now.
    fn verify(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let (first, rest) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        self.verifier.verify_client_cert(first, rest, UnixTime::now()).map(drop)
    }
}

fn server_config(
    identity: &Arc<CertifiedKey>,
    callers: Arc<dyn ClientCertVerifier>,
) -> Arc<ServerConfig> {
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring supports TLS 1.3")
        .with_client_cert_verifier(callers)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(identity))));
    Arc::new(config)
}

fn client_config(identity: &Arc<CertifiedKey>, servers: &Authority) -> Arc<ClientConfig> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring supports TLS 1.3")
        .with_root_certificates(Arc::clone(&servers.roots))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(identity))));
    Arc::new(config)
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

/// The name that the certificate of the node at a `host:port` must have.
fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host(address).to_owned())
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("{address}: {error}")))
}

fn check_host(
    certificate: &CertificateDer<'_>,
    host: &ServerName<'_>,
) -> Result<(), rustls::Error> {
    verify_server_name(&ParsedCertificate::try_from(certificate)?, host)
}

/// The text of a PEM file. The parser would skip a section whose first line is indented, or begins
/// with the byte order mark of a file that was appended to another.
fn read_pem(file: &Path) -> io::Result<String> {
    let text = protosim_files::read_text(file).map_err(invalid(file))?;
    let lines = text.split(['\r', '\n', '\u{feff}']).map(str::trim);
    Ok(lines.collect::<Vec<_>>().join("\n"))
}

/// The certificates in a file. There is at least one.
fn certificates(file: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let text = read_pem(file)?;
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let all = all.map_err(invalid(file))?;
    if all.len() != text.matches("-----BEGIN CERTIFICATE-----").count() {
        return Err(invalid(file)("each BEGIN CERTIFICATE must be on a line of its own"));
    }
    if all.is_empty() { Err(invalid(file)("there is no certificate")) } else { Ok(all) }
}

#[expect(deprecated, reason = "`ring` has no post-quantum key exchange, but builds much faster")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn invalid<E: Display>(file: &Path) -> impl Fn(E) -> io::Error {
    move |error| io::Error::new(io::ErrorKind::InvalidInput, format!("{}: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> io::Result<Vec<CertificateDer<'static>>> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, bytes)?;
        certificates(file.path())
    }

    #[test]
    fn certificates_survive_the_ways_in_which_people_save_and_join_files() {
        let [first, second] = ["first", "second"]
            .map(|name| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap().cert);
        let clean = first.pem() + &second.pem();
        let marked = format!("\u{feff}{}\u{feff}{}", first.pem(), second.pem());
        for bytes in [
            clean.clone().into_bytes(),
            clean.replace('\n', "\r\n").into_bytes(),
            clean.replace('\n', " \n\n  ").into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.into_bytes(),
        ] {
            assert_eq!(read(&bytes).unwrap(), [first.der().clone(), second.der().clone()]);
        }

        let joined = first.pem().trim_end().to_owned() + &second.pem();
        assert!(read(joined.as_bytes()).unwrap_err().to_string().contains("a line of its own"));
        assert!(read(first.der()).unwrap_err().to_string().contains("is not UTF-8 text"));
    }
}
