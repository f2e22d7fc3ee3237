//! The SHA-256 hashes that name the parts of an image.
//!
//! Manifests refer to layers and configurations by digest, and the cache uses digests as directory
//! names. A [`Verifier`] checks the contents against the digest while they are being unpacked.

use std::fmt;
use std::io::{self, Read};

use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use crate::{Diagnostic, Result};

const SHA256_HEX_DIGITS: usize = 64;

/// A SHA-256 hash. It consists of hexadecimal digits, so it is safe as a file name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Digest(String);

impl Digest {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self::finish(Sha256::new_with_prefix(bytes))
    }

    fn finish(hasher: Sha256) -> Self {
        Self(hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
    }

    pub(super) fn hex(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Digest {
    type Error = Diagnostic;

    fn try_from(text: String) -> Result<Self> {
        let hex = text.strip_prefix("sha256:").unwrap_or_default();
        if hex.len() != SHA256_HEX_DIGITS || !hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(Diagnostic::new(format!("`{text}` is not a SHA-256 digest")));
        }
        Ok(Self(hex.to_ascii_lowercase()))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "sha256:{}", self.0)
    }
}

/// Hashes all that is read through it.
pub(super) struct Verifier<'a> {
    reader: &'a mut dyn Read,
    hasher: Sha256,
}

impl<'a> Verifier<'a> {
    pub(super) fn new(reader: &'a mut dyn Read) -> Self {
        Self { reader, hasher: Sha256::new() }
    }

    /// Reads the rest, and compares the hash.
    pub(super) fn verify(mut self, expected: &Digest) -> Result<()> {
        io::copy(&mut self, &mut io::sink())?;
        let found = Digest::finish(self.hasher);
        if found == *expected {
            return Ok(());
        }
        Err(Diagnostic::new(format!("wrong digest: expected {expected}, found {found}")))
    }
}

impl Read for Verifier<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.hasher.update(&buffer[..count]);
        Ok(count)
    }
}
