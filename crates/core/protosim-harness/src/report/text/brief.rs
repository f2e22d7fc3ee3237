//! Shortens the evidence of a failure, so that its report fits on one screen.
//!
//! A checker puts the most important evidence first, and the context that helps with any failure
//! comes last. So the parts are first condensed, and then the supporting ones are left out from
//! the end. A list keeps some of its items if there is room for them.

use protosim_engine::run::{Description, ListItem, Part};

/// The indentation of the entries of a list or a stack trace.
const INDENT: &str = "    ";

/// Only this many lines of the first evidence count against the limit. It is often the program's own
/// error, which cannot be cut without loss, and which must not crowd out its explanation.
const FIRST_EVIDENCE_LINES: usize = 12;

/// The text of a `message` in about `lines_max` lines, unless its essential parts need more.
pub(super) fn text(message: &Description, lines_max: usize) -> String {
    let parts = &message.parts;
    let mut kept = Vec::from_iter(parts.iter().map(|part| Some(condensed(part))));
    let joined = |kept: &[Option<String>]| {
        let mut paragraphs = vec![message.headline.as_str()];
        paragraphs.extend(kept.iter().flatten().map(String::as_str));
        paragraphs.join("\n\n")
    };

    // The first evidence shows the failure itself, whatever its kind is.
    let Some(first) = parts.iter().position(|part| !matches!(part, Part::Prose { .. })) else {
        return joined(&kept);
    };
    let excess = condensed(&parts[first]).lines().count().saturating_sub(FIRST_EVIDENCE_LINES);
    for index in (first + 1..parts.len()).rev() {
        if joined(&kept).lines().count() <= lines_max + excess {
            break;
        }
        if is_supporting(&parts[index]) {
            kept[index] = None;
            // An empty line separates two parts.
            let room = (lines_max + excess).saturating_sub(joined(&kept).lines().count() + 1);
            kept[index] = abridged(&parts[index], room);
            if kept[index].is_none() && is_introduction(&parts[index - 1]) {
                kept[index - 1] = None;
            }
        }
    }
    joined(&kept)
}

/// As much of a list as fits into `room` lines. `None` if that is no item, or if `part` is no list.
///
/// Most of the items come from the end, which in an interleaving shows the race itself.
fn abridged(part: &Part, room: usize) -> Option<String> {
    let Part::List { title, items } = part else { return None };
    let gap = ListItem { text: "...".to_owned(), details: Vec::new() };
    (1..items.len()).rev().find_map(|count| {
        let first = count / 4;
        let mut items = items.clone();
        items.splice(first..first + items.len() - count, [gap.clone()]);
        let text = condensed(&Part::List { title: title.clone(), items });
        (text.lines().count() <= room).then_some(text)
    })
}

/// Whether a part only adds detail. The others state the contradiction, or give advice.
const fn is_supporting(part: &Part) -> bool {
    match part {
        Part::Log { .. } | Part::Stack { .. } | Part::List { .. } | Part::Timeline { .. } => true,
        Part::Prose { .. }
        | Part::Preformatted { .. }
        | Part::Table { .. }
        | Part::Operations { .. }
        | Part::Steps { .. }
        | Part::Rows { .. }
        | Part::Values { .. }
        | Part::Fix { .. } => false,
    }
}

/// Whether a part makes no sense without the next one.
fn is_introduction(part: &Part) -> bool {
    matches!(part, Part::Prose { text } if text.ends_with(':'))
}

fn condensed(part: &Part) -> String {
    let mut lines = Vec::new();
    if let Part::Stack { title, frames } = part {
        lines.push(title.clone());
        lines.extend(relevant_frames(frames).iter().map(|frame| format!("{INDENT}{frame}")));
    } else if let Part::List { title, items } = part {
        lines.extend(title.clone());
        lines.extend(items.iter().flat_map(item_lines));
    } else {
        return part.to_string();
    }
    lines.join("\n")
}

/// Leaves out the frames of libraries at both ends, except for the innermost frame and the function
/// that the user has called.
fn relevant_frames(frames: &[String]) -> Vec<&str> {
    let mut frames = Vec::from_iter(frames.iter().map(String::as_str));
    // A frame without a source line has an address instead, such as `libc.so.6+0x8aeec`.
    let has_source = |frame: &&str| !frame.contains("0x") && !frame.starts_with("??");
    if let Some(last) = frames.iter().rposition(has_source) {
        frames.truncate(last + 1);
    }
    if let Some(first) = frames.iter().position(has_source).filter(|first| *first > 3) {
        frames.splice(1..first - 1, ["..."]);
    }
    frames
}

/// The details of an item share its line if they all fit.
fn item_lines(ListItem { text, details }: &ListItem) -> Vec<String> {
    let first = format!("{INDENT}{text}");
    let together = format!("{}: {}", first.trim_end_matches(':'), details.join("; "));
    if !details.is_empty() && together.chars().count() <= Description::COLUMNS {
        return vec![together];
    }
    let mut lines = vec![first];
    lines.extend(details.iter().map(|detail| format!("{INDENT}{INDENT}{detail}")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stack(frames: &[&str]) -> Part {
        let frames = frames.iter().map(ToString::to_string).collect();
        Part::Stack { title: "Stack:".to_owned(), frames }
    }

    fn message() -> Description {
        Description::new("It fails.")
            .with(Part::prose("The test says:"))
            .with(Part::log(["no seat"]))
            .with(stack(&["book (shop.c:3)"]))
            .with(Part::prose("The server says:"))
            .with(Part::log(["sold out"]))
            .with(Part::prose("Take a lock."))
    }

    #[test]
    fn supporting_parts_are_left_out_from_the_end_with_their_introductions() {
        let all = text(&message(), 14);
        assert!(all.contains("sold out") && all.lines().count() == 14, "{all}");
        let expected = "It fails.\n\nThe test says:\n\n    no seat\n\n\
                        Stack:\n    book (shop.c:3)\n\nTake a lock.";
        assert_eq!(text(&message(), 13), expected);
    }

    #[test]
    fn first_evidence_and_advice_stay_even_without_room() {
        let expected = "It fails.\n\nThe test says:\n\n    no seat\n\nTake a lock.";
        assert_eq!(text(&message(), 0), expected);
    }

    #[test]
    fn long_list_keeps_the_items_that_fit() {
        let item = |number| ListItem { text: format!("thread {number}"), details: Vec::new() };
        let list =
            Part::List { title: Some("Threads:".to_owned()), items: (1..9).map(item).collect() };
        let message = Description::new("It fails.").with(Part::log(["no seat"])).with(list);
        assert!(text(&message, 8).ends_with("Threads:\n    ...\n    thread 7\n    thread 8"));
        assert!(text(&message, 10).contains("Threads:\n    thread 1\n    ...\n    thread 6\n"));
        assert!(text(&message, 6).ends_with("no seat"));
    }

    #[test]
    fn long_error_does_not_crowd_out_its_explanation() {
        let message =
            Description::new("It fails.").with(Part::log(["frame"; 30])).with(stack(&["book"]));
        assert!(text(&message, 17).ends_with("book"));
        assert!(text(&message, 16).ends_with("frame"));
    }

    #[test]
    fn stack_keeps_the_crash_the_source_lines_and_the_function_that_they_call() {
        let frames =
            ["copy (z+0x1)", "??", "0x2", "inflate (z+0x3)", "main (a.c:6)", "_start (a+0x4)"];
        let frames = frames.map(str::to_owned);
        assert_eq!(
            relevant_frames(&frames),
            ["copy (z+0x1)", "...", "inflate (z+0x3)", "main (a.c:6)"]
        );
        assert_eq!(relevant_frames(&frames[..4]), &frames[..4]);
    }

    #[test]
    fn details_share_the_line_of_their_item_only_if_all_of_them_fit() {
        let lines = |last: &str| {
            let details = vec!["reads".to_owned(), last.to_owned()];
            item_lines(&ListItem { text: "thread 1".to_owned(), details })
        };
        assert_eq!(lines("writes"), ["    thread 1: reads; writes"]);
        assert_eq!(lines(&"x".repeat(Description::COLUMNS)).len(), 3);
    }
}
