//! Finds the candidates for job IDs and UUIDs. Every packet and log line of a run is searched.

/// The maximal runs of at least `min_length` bytes that all satisfy `is_member`, in order.
///
/// Such a run cannot fit between two bytes that are `min_length` apart, so most bytes are skipped.
pub(super) fn long_runs(data: &[u8], min_length: usize, is_member: fn(&u8) -> bool) -> Vec<&[u8]> {
    let mut runs = Vec::new();
    let mut index = min_length - 1;
    while index < data.len() {
        if is_member(&data[index]) {
            let mut start = index;
            while start > 0 && is_member(&data[start - 1]) {
                start -= 1;
            }
            while index < data.len() && is_member(&data[index]) {
                index += 1;
            }
            if index - start >= min_length {
                runs.push(&data[start..index]);
            }
        }
        index += min_length;
    }
    runs
}

#[cfg(test)]
mod tests {
    #[test]
    fn skipping_misses_no_run() {
        let is_one = |byte: &u8| *byte == b'1';
        for bits in 0..1 << 10 {
            let data = format!("{bits:010b}").into_bytes();
            for min_length in 1..=4 {
                let all = data.split(|byte| !is_one(byte));
                let expected: Vec<_> = all.filter(|run| run.len() >= min_length).collect();
                assert_eq!(super::long_runs(&data, min_length, is_one), expected);
            }
        }
    }
}
