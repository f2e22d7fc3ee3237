//! Who can join or call a cluster, with and without TLS.

use std::error::Error;
use std::fs;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use test_ports::Ports;
use vsr_node::transport::{TcpClient, TcpOptions};
use vsr_node::typed::TypedClient;
use vsr_node::vsr_core::configuration::Configuration;
use vsr_node::vsr_core::number::ReplicaIndex;
use vsr_node::{Node, Security, Start, Tls, TlsFiles};

use crate::open::{Sum, addresses};

type Tested<T = ()> = Result<T, Box<dyn Error>>;

/// Creates the CA `NAME.pem`, and the certificates `NAME-HOST.pem` for two hosts.
fn certify(directory: &Path, name: &str) -> Tested {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    fs::write(directory.join(format!("{name}.pem")), authority.pem())?;
    for host in ["127.0.0.1", "other"] {
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new([host.into()])?.signed_by(&key, &authority)?;
        let path = directory.join(format!("{name}-{host}.pem"));
        fs::write(path, certificate.pem() + &key.serialize_pem())?;
    }
    Ok(())
}

fn tls(directory: &Path, own: &str, node_ca: &str, client_ca: Option<&str>) -> Tested<Security> {
    let path = |name: &str| directory.join(format!("{name}.pem"));
    let (node_ca, client_ca) = (path(node_ca), client_ca.map(path));
    let files = TlsFiles { certificate: path(own), key: path(own), node_ca, client_ca };
    Ok(Security::Tls(Tls::read(&files)?))
}

/// The client is refused before it is started, and the node's own address is on loopback.
#[tokio::test]
async fn address_beyond_loopback_is_refused_by_default() -> Tested {
    let directory = tempfile::tempdir()?;
    let addresses = ["127.0.0.1:0".to_owned(), "192.0.2.1:7100".to_owned()];
    let opened = Node::open(&directory, Start::Restart, 0, &addresses, Sum(0)).await;
    let client = TcpClient::new(Configuration::of(2), &addresses);
    for error in [opened.unwrap_err().to_string(), client.unwrap_err().to_string()] {
        assert!(error.starts_with("192.0.2.1:7100 is not a loopback address"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn only_clients_with_a_certificate_can_call() -> Tested {
    let (ports, directory) = (Ports::reserve()?, tempfile::tempdir()?);
    let (addresses, at) = (addresses(&ports, 2), directory.path());
    ["nodes", "clients", "strangers"].into_iter().try_for_each(|name| certify(at, name))?;
    let open = |index: u8, security| {
        let directory = at.join(index.to_string());
        Node::open_with(directory, Start::NewCluster, index, &addresses, Sum(0), security)
    };
    for wrong in ["nodes-other", "clients-127.0.0.1"] {
        let error = open(0, tls(at, wrong, "nodes", None)?).await.unwrap_err().to_string();
        assert!(error.contains(&format!("{wrong}.pem: invalid peer certificate")), "{error}");
    }
    let security = tls(at, "nodes-127.0.0.1", "nodes", Some("clients"))?;
    let _nodes = [open(0, security.clone()).await?, open(1, security).await?];

    for (own, sum) in [("clients-other", 5), ("nodes-127.0.0.1", 10)] {
        let client = TypedClient::<Sum>::connect_with(&addresses, tls(at, own, "nodes", None)?)?;
        assert_eq!(client.call(5).await?, sum);
    }
    for security in [
        Security::Loopback,
        tls(at, "strangers-127.0.0.1", "nodes", None)?,
        tls(at, "nodes-other", "nodes", None)?,
    ] {
        let options = TcpOptions { security, ..TcpOptions::default() };
        let client = TcpClient::new_with(Configuration::of(2), &addresses, options)?;
        assert!(!client.knows_level(ReplicaIndex::new(0), 1).await);
    }
    Ok(())
}

#[tokio::test]
async fn certificate_of_a_client_does_not_admit_a_node() -> Tested {
    let (ports, directory) = (Ports::reserve()?, tempfile::tempdir()?);
    let (addresses, at) = (addresses(&ports, 2), directory.path());
    ["nodes", "clients"].into_iter().try_for_each(|name| certify(at, name))?;
    let both = [fs::read(at.join("nodes.pem"))?, fs::read(at.join("clients.pem"))?].concat();
    fs::write(at.join("both.pem"), both)?;
    let open = |index: u8, security| {
        let directory = at.join(index.to_string());
        Node::open_with(directory, Start::NewCluster, index, &addresses, Sum(0), security)
    };

    let node = open(0, tls(at, "nodes-127.0.0.1", "nodes", Some("clients"))?).await?;
    let wrong = open(1, tls(at, "clients-127.0.0.1", "both", None)?).await?;

    wrong.watch().wait_for(|state| state.refused_by.contains(ReplicaIndex::new(0))).await?;
    node.stop().await;
    Ok(())
}
