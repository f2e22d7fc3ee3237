//! Warnings about certificates that expire. Open connections outlive a certificate, so a cluster
//! would otherwise fail only at its next restart.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;

/// The log has a daily warning from this number of days before the end.
const WARNING_DAYS: i64 = 30;

const DAY: i64 = 24 * 60 * 60;

/// The end of the certificate that expires first in a file.
#[derive(Clone, Debug)]
pub struct Expiry {
    /// The file with the certificates.
    pub file: PathBuf,
    /// The last moment at which the certificate is valid, as the time since 1970.
    pub not_after: Duration,
}

impl Expiry {
    /// `None` if no certificate can be parsed. Any `verifier` will do: rustls reveals the end of a
    /// certificate only in the error for a later time, and checks the time before the issuer.
    pub(super) fn of(
        file: &Path,
        certificates: &[CertificateDer<'_>],
        verifier: &dyn ClientCertVerifier,
    ) -> Option<Self> {
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        let ends = certificates.iter().filter_map(|certificate| {
            let error = verifier.verify_client_cert(certificate, &[], never).err()?;
            let rustls::Error::InvalidCertificate(error) = error else { return None };
            let CertificateError::ExpiredContext { not_after, .. } = error else { return None };
            Some(Duration::from_secs(not_after.as_secs()))
        });
        Some(Self { file: file.to_owned(), not_after: ends.min()? })
    }

    /// Reports until the task is aborted.
    pub(in crate::transport) async fn watch(self) {
        let (file, end) = (self.file.display(), self.not_after.as_secs());
        let mut reported = None;
        loop {
            let days =
                (end.cast_signed() - UnixTime::now().as_secs().cast_signed()).div_euclid(DAY);
            if days < WARNING_DAYS && reported.replace(days) != Some(days) {
                if days < 0 {
                    tracing::error!(
                        "{file}: a certificate has expired, and new connections with it fail. \
                         Renew it, and restart the nodes in turns"
                    );
                } else {
                    tracing::warn!(
                        "{file}: a certificate expires within {} hours. Renew it, and restart the \
                         nodes in turns",
                        24 * (days + 1)
                    );
                }
            }
            // The wall clock may jump, so a timer for the whole time could be late.
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}
