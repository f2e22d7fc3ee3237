//! Draws operations as bars, one below the other.

use std::fmt::Write as _;

/// The largest width of the bars, in columns.
const COLUMNS_MAX: usize = 48;

/// One operation in a drawing.
#[derive(Debug, Clone)]
pub(super) struct Bar {
    /// The text before the bar.
    pub(super) name: String,
    pub(super) call: i64,
    /// `None` for a pending operation.
    pub(super) returned: Option<i64>,
    /// The text after the bar.
    pub(super) words: String,
}

/// Draws operations from left to right, with one step for each different time. It is not to scale.
pub(super) fn draw(bars: &[Bar]) -> String {
    let mut times: Vec<i64> =
        bars.iter().flat_map(|bar| [Some(bar.call), bar.returned]).flatten().collect();
    times.sort_unstable();
    times.dedup();
    let step = (COLUMNS_MAX / times.len().max(1)).clamp(1, 6);
    let column = |time: i64| times.binary_search(&time).map_or(0, |rank| rank * step);
    let width = times.len().saturating_sub(1) * step + 1;
    let name_width = bars.iter().map(|bar| bar.name.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for bar in bars {
        let start = column(bar.call);
        let mut line = " ".repeat(start) + "|";
        match bar.returned.map(column) {
            Some(end) if end > start => line += &("-".repeat(end - start - 1) + "|"),
            Some(_) => {}
            // The time of the return is unknown.
            None => line += &("-".repeat((width - start).saturating_sub(1)) + ">"),
        }
        let pad = width + 3;
        writeln!(text, "    {:<name_width$}  {line:<pad$} {}", bar.name, bar.words).ok();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_show_what_overlaps() {
        let bar = |number: u8, call, returned| Bar {
            name: format!("line {number}"),
            call,
            returned,
            words: format!("op {number}"),
        };
        let drawn = draw(&[bar(1, 0, None), bar(2, 10, Some(20)), bar(13, 30, Some(30))]);
        let expected = "    line 1   |------------------>   op 1
    line 2         |-----|          op 2
    line 13                    |    op 13
";
        assert_eq!(drawn, expected);
    }
}
