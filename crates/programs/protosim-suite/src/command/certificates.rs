//! The days on which the TLS certificates of a project are valid. No run leaves them.

use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::time::UNIX_EPOCH;

use protosim_cluster::config::Date;
use protosim_harness::cli::print_diagnostic;
use x509_cert::Certificate;
use x509_cert::der::DecodePem as _;

use protosim_config::FOREIGN_DIRECTORIES;

const EXTENSIONS: [&str; 4] = ["cer", "cert", "crt", "pem"];

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// A longer file is a bundle of public roots, one of which always expires soon.
const MAX_CHAIN: usize = 8;

/// Maven's `MODULE/src/test/resources/tls/NAME/` is this deep.
const MAX_DEPTH: usize = 7;

/// 1 March 2028. Without certificates, no run begins later.
const LAST_MOMENT: u64 = 1_835_481_600;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// `None` if no file below this directory limits them.
pub(super) fn valid_days(directory: &Path) -> Option<RangeInclusive<Date>> {
    // Certificates are often generated, and so ignored by Git.
    let walk = ignore::WalkBuilder::new(directory)
        .standard_filters(false)
        .hidden(true)
        .max_depth(Some(MAX_DEPTH))
        .filter_entry(|entry| !FOREIGN_DIRECTORIES.iter().any(|name| entry.file_name() == *name))
        .build();
    let mut periods = Vec::new();
    for path in walk.flatten().map(ignore::DirEntry::into_path) {
        let extension = path.extension().unwrap_or_default();
        if EXTENSIONS.iter().any(|known| extension == *known) && path.is_file() {
            let found = periods_in(&protosim_files::read_text(&path).unwrap_or_default());
            tracing::debug!(?path, ?found, "the validity of certificates");
            periods.extend(found);
        }
    }
    let days = common_days(periods, UNIX_EPOCH.elapsed().unwrap_or_default().as_secs())?;
    if days.is_empty() {
        print_diagnostic(
            "warning: a certificate of this project is valid for less than three days, and tests may find it expired",
        );
    } else if *days.start() > Date::default() || *days.end() < Date::of(LAST_MOMENT) {
        print_diagnostic(&format!(
            "note: this project's certificates limit the dates to {} through {}",
            days.start(),
            days.end()
        ));
    }
    Some(days)
}

/// The validity of each certificate in a PEM file, in Unix time.
fn periods_in(text: &str) -> Vec<Range<u64>> {
    if text.matches(BEGIN).count() > MAX_CHAIN {
        return Vec::new();
    }
    let period = |block: &str| {
        let certificate = Certificate::from_pem(&block[block.find(BEGIN)?..]).ok()?;
        let validity = certificate.tbs_certificate.validity;
        let start = validity.not_before.to_unix_duration().as_secs();
        Some(start..validity.not_after.to_unix_duration().as_secs())
    };
    text.split_inclusive(END).filter_map(period).collect()
}

fn common_days(mut periods: Vec<Range<u64>>, now: u64) -> Option<RangeInclusive<Date>> {
    // A test may expect a certificate to have expired, or to be from the future.
    for period in &mut periods {
        if period.end <= now {
            *period = period.end..u64::MAX;
        } else if period.start > now {
            *period = 0..period.start;
        }
    }
    let start = periods.iter().map(|period| period.start).max()?;
    let end = periods.iter().map(|period| period.end).min()?;
    let first = Date::of(start).next_day().max(Date::default());
    // A run that begins at the end of its day goes on into the next one.
    Some(first..=Date::of(end.saturating_sub(2 * DAY_SECONDS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_certificate_stays_as_valid_or_invalid_as_it_is_today() {
        // Counted from noon on 1 January 2026.
        let day = |number: u64| 1_767_268_800 + number * DAY_SECONDS;
        let days = |periods| {
            let days = common_days(periods, day(10)).unwrap();
            format!("{} {}", days.start(), days.end())
        };
        assert_eq!(days(vec![0..day(20), 0..day(900)]), "2026-01-01 2026-01-19");
        assert_eq!(days(vec![day(3)..day(30), 0..day(1)]), "2026-01-05 2026-01-29");
        assert_eq!(days(vec![0..day(6), day(20)..day(30)]), "2026-01-08 2026-01-19");
    }
}
