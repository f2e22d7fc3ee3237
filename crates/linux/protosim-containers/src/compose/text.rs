//! Reads a Compose file or an environment file.

use std::io::ErrorKind;
use std::path::Path;

use super::limits::{self, TEXT_BYTES_MAX};
use crate::{Diagnostic, Result};

pub(super) fn read(path: &Path) -> Result<String> {
    let text = protosim_files::read_text(path).map_err(|error| {
        let diagnostic = Diagnostic::new(format!("cannot read {}: {error}", path.display()));
        if error.kind() == ErrorKind::NotFound { diagnostic.hint(remedy(path)) } else { diagnostic }
    })?;
    if text.len() > TEXT_BYTES_MAX {
        let error = limits::exceeded_bytes(path.display(), TEXT_BYTES_MAX);
        return Err(error.hint("move large values to files of their own, and mount those"));
    }
    Ok(text)
}

/// Projects often have a template for a file that is not checked in.
fn remedy(missing: &Path) -> String {
    let name = missing.file_name().unwrap_or_default().display();
    let copies = ["example", "sample", "dist", "template"].map(|end| format!("{name}.{end}"));
    match copies.iter().find(|copy| missing.with_file_name(copy).is_file()) {
        Some(copy) => format!("create it, as a copy of {copy}"),
        None => "create it".to_owned(),
    }
}
