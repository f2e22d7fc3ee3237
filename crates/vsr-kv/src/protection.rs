//! The options that keep strangers out, and the checks that a node is not open by accident.

use std::path::PathBuf;

use clap::Args;
use metrics::gauge;
use tokio_rustls::TlsAcceptor;
use vsr_node::transport::is_loopback;
use vsr_node::{Security, Tls, TlsFiles};

use crate::backup::Access;
use crate::failed::Failed;
use crate::identity::Identity;
use crate::passwords::{PasswordFiles, Passwords};

const ADD_TLS: &str = "Add --tls-cert, --tls-key and --tls-node-ca";

const OR_INSECURE: &str = "To run without this protection, or to upgrade a node that does, add \
    --insecure";

/// The passwords and the files for TLS, which are in the PEM format.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProtectionOptions {
    #[command(flatten)]
    passwords: PasswordFiles,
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
    tls_client_ca: Option<PathBuf>,
    /// Start even if a port lacks TLS, or clients need no password. Any program that can reach
    /// such a port can read and change all data
    #[arg(long)]
    insecure: bool,
}

/// The protection of all ports of a node.
pub(crate) struct Protection {
    /// Protects the port for nodes, and the connections to other nodes.
    pub(crate) nodes: Security,
    /// Protects the ports for clients, if the node uses TLS.
    pub(crate) clients: Option<TlsAcceptor>,
    pub(crate) passwords: Passwords,
    /// Protects the backups at the HTTP port.
    pub(crate) backups: Access,
}

impl ProtectionOptions {
    /// Reads the files. Fails if they leave a port open, or if the other nodes would refuse the
    /// certificate. `listeners` has the addresses for clients.
    pub(crate) fn read(
        &self,
        identity: &Identity,
        listeners: &[&str],
    ) -> Result<Protection, Failed> {
        let passwords = self.passwords.read()?;
        match self.gap(&passwords, &identity.nodes, listeners) {
            None => {}
            Some((gap, _)) if self.insecure => tracing::warn!("running with --insecure: {gap}"),
            Some((gap, remedy)) => {
                return Err(Failed::Input(format!("{gap}. {remedy}. {OR_INSECURE}")));
            }
        }

        let (nodes, clients) = match self.tls_files() {
            Some(files) => {
                let mut tls = Tls::read(&files).map_err(Failed::input)?;
                let address = &identity.nodes[usize::from(identity.index)];
                tls.check_node(address).map_err(Failed::input)?;
                let clients = tls.split_off_clients();
                (Security::Tls(tls), Some(clients))
            }
            None if self.insecure => (Security::Insecure, None),
            None => (Security::Loopback, None),
        };
        if clients.is_none() && !passwords.is_empty() {
            tracing::warn!("without --tls-cert, the port for nodes needs no password");
        }
        let needs_password = !passwords.is_empty() || self.tls_client_ca.is_some();
        let backups = Access {
            passwords: needs_password.then(|| passwords.clone()),
            uses_tls: clients.is_some(),
        };
        Ok(Protection { nodes, clients, passwords, backups })
    }

    fn tls_files(&self) -> Option<TlsFiles> {
        Some(TlsFiles {
            certificate: self.tls_cert.clone()?,
            key: self.tls_key.clone()?,
            node_ca: self.tls_node_ca.clone()?,
            client_ca: self.tls_client_ca.clone(),
        })
    }

    /// The first way in that these options leave open, and its remedy.
    fn gap(
        &self,
        passwords: &Passwords,
        nodes: &[String],
        listeners: &[&str],
    ) -> Option<(String, String)> {
        let node = nodes.iter().find(|address| !is_loopback(address));
        let listener = listeners.iter().find(|address| !is_loopback(address));
        let admits_anyone = !passwords.is_required() && self.tls_client_ca.is_none();
        let open_listener = listener.filter(|_| admits_anyone);
        if self.tls_cert.is_some() {
            let gap = format!(
                "{} is not a loopback address, and its clients need no password or certificate",
                open_listener?
            );
            return Some((gap, "Add --password-file or --tls-client-ca".to_owned()));
        }

        let address = node.map(String::as_str).or_else(|| listener.copied())?;
        let gap = format!("{address} is not a loopback address, and TLS is off");
        let more = if open_listener.is_some() { ", and --password-file for clients" } else { "" };
        Some((gap, format!("{ADD_TLS}{more}")))
    }
}

impl Protection {
    /// Sets the metric for the end of the certificates.
    pub(crate) fn record_expiries(&self) {
        let Security::Tls(tls) = &self.nodes else { return };
        for expiry in tls.expiries() {
            let file = expiry.file.display().to_string();
            gauge!("vsr_kv_certificate_expiry_timestamp_seconds", "file" => file)
                .set(expiry.not_after);
        }
    }
}
