//! Tells whether a project keeps its runner from starting tests at the same time.
//!
//! In doubt, it does. A clash of two tests that never overlap would be a false alarm.

use std::fs;

/// Whether one of these `options` has the value 1, as in `-j1`, `-j 1` or `--jobs=1`.
pub(super) fn has_one_worker(words: &[String], options: &[&str]) -> bool {
    words.iter().enumerate().any(|(index, word)| {
        options.iter().filter_map(|option| word.strip_prefix(option)).any(|value| match value {
            "" => words.get(index + 1).is_some_and(|next| next == "1"),
            _ => value.trim_start_matches('=') == "1",
        })
    })
}

/// Whether one of these `settings` occurs in a file whose name has one of the `prefixes`. Only the
/// `directory` itself is searched.
pub(super) fn is_configured(directory: &str, prefixes: &[&str], settings: &[&str]) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| {
        let name = entry.file_name();
        prefixes.iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
            && protosim_files::read_text(entry.path())
                .is_ok_and(|text| settings.iter().any(|setting| text.contains(setting)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_worker_is_recognized_in_each_spelling() {
        let is_serial = |line: &str| {
            let words = Vec::from_iter(line.split(' ').map(str::to_owned));
            has_one_worker(&words, &["-j", "--jobs"])
        };
        assert!(["run -j1", "run -j 1", "run --jobs=1"].map(is_serial) == [true; 3]);
        assert!(["run", "run -j 16", "run -j2 1"].map(is_serial) == [false; 3]);
    }
}
