//! Cuts a packet or a log line down to the part that concerns one job, for the report of a failure.
//!
//! A job's *names* are its ID and the UUIDs that stand for it.

/// How many characters are shown of the start of a statement, and on each side of a name.
const START: usize = 56;
const CONTEXT: usize = 20;

/// UUIDs are abbreviated to this length.
const NAME_CHARS: usize = 8;

/// The most statements of one packet.
const STATEMENTS: usize = 3;

/// The statements in `data` that contain one of `names`, each shortened to its start and that name.
pub(super) fn excerpt(data: &[u8], names: &[String]) -> String {
    let text = String::from_utf8_lossy(data);
    // In the protocol of Redis, each command is an array.
    let separator = if text.starts_with('*') && is_command(&text) { "\r\n*" } else { "\r\n\r\n*" };
    let statements =
        text.split(separator).filter_map(|statement| shortened(&words(statement), names));
    let mut statements: Vec<_> = statements.take(STATEMENTS + 1).collect();
    if let Some(excess) = statements.get_mut(STATEMENTS) {
        "…".clone_into(excess);
    }
    statements.join("; ")
}

/// Whether the first element of a RESP array looks like the name of a command.
fn is_command(text: &str) -> bool {
    text.lines().nth(2).is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic()))
}

/// The readable words, without the lengths that Redis puts before them.
fn words(text: &str) -> String {
    let is_resp = text.contains("\r\n$");
    let is_length = |(index, line): &(usize, &str)| {
        // Splitting the statements may have removed the `*` of the first line.
        let number = if *index == 0 { line } else { line.strip_prefix(['*', '$']).unwrap_or("") };
        is_resp && number.trim_start_matches(['*', '$']).parse::<u32>().is_ok()
    };
    let lines = text.split("\r\n").enumerate().filter(|line| !is_length(line));
    let words = lines.flat_map(|(_, line)| line.split(|letter: char| !letter.is_ascii_graphic()));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// The start of an ASCII statement, and the context of a name in it. `None` if it has no name.
fn shortened(text: &str, names: &[String]) -> Option<String> {
    let short = |name: &String| name[..name.len().min(NAME_CHARS)].to_owned();
    let text = names.iter().fold(text.to_owned(), |text, name| text.replace(name, &short(name)));
    let offset = names.iter().find_map(|name| text.find(&short(name)))?;
    let end = (offset + NAME_CHARS + CONTEXT).max(START + CONTEXT).min(text.len());
    let rest = if end < text.len() { "…" } else { "" };
    Some(match offset.saturating_sub(CONTEXT) {
        ..=START => format!("{}{rest}", &text[..end]),
        begin => format!("{}…{}{rest}", &text[..START], &text[begin..end]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commands_with_the_name_are_shown() {
        let uuid = "0123456789abcdef0123456789abcdef";
        let data = format!(
            "*1\r\n$5\r\nMULTI\r\n*3\r\n$4\r\nHDEL\r\n$1\r\nh\r\n$32\r\n{uuid}\r\n*1\r\n$4\r\nEXEC\r\n"
        );
        assert_eq!(excerpt(data.as_bytes(), &[uuid.to_owned()]), "HDEL h 01234567");
    }

    #[test]
    fn long_statement_keeps_its_start_and_the_name() {
        let data = [b"Q\0\0\xff\x01insert into t ", &[b'x'; 200][..], b" (7700001)\0"].concat();
        let text = excerpt(&data, &["7700001".to_owned()]);
        assert!(text.starts_with("Q insert into t x") && text.ends_with("x (7700001)"), "{text}");
        assert!(text.len() < 100, "{text}");
    }
}
