//! The replicated commands as clients write them. The errors are those of Redis.

use crate::command::{Answer, Command, Condition, Expiry, Guard, Set};
use crate::resp::integer;

/// The text of an error for the client.
type Parsed<T> = Result<T, String>;

/// The names of replicated commands.
const NAMES: &str = "get set del unlink exists incr decr incrby decrby append mget setnx setex \
    psetex getex delex delifeq expire pexpire expireat pexpireat persist ttl pttl watch";

const SYNTAX: &str = "ERR syntax error";
const NO_INTEGER: &str = "ERR value is not an integer or out of range";

/// The longest time to live in milliseconds. The time of the log is below 2^44, so the sum fits.
const SPAN_MAX: i64 = i64::MAX - (1 << 44);

/// The command with this name in lower case. `None` if it is not a replicated one.
pub(crate) fn parse<'a>(name: &str, arguments: &[&'a [u8]]) -> Option<Parsed<Command<'a>>> {
    let plain = |key, value| Set::new(key, value, Condition::Always);
    Some(match (name, arguments) {
        ("get", [key]) => Ok(Command::Get(key)),
        ("set", [key, value, options @ ..]) => set(plain(key, value), options).map(Command::Set),
        ("setnx", [key, value]) => {
            let set = Set::new(key, value, Condition::IfAbsent);
            Ok(Command::Set(Set { answer: Answer::Count, ..set }))
        }
        ("setex" | "psetex", [key, span, value]) => {
            let option = if name == "setex" { "ex" } else { "px" };
            let expiry = positive_expiry(name, option, span);
            expiry.map(|expiry| Command::Set(Set { expiry, ..plain(key, value) }))
        }
        ("del" | "unlink", [_, ..]) => Ok(Command::Delete(arguments.to_vec())),
        ("exists", [_, ..]) => Ok(Command::Exists(arguments.to_vec())),
        ("incr", [key]) => Ok(Command::Increment { key, by: 1 }),
        ("decr", [key]) => Ok(Command::Increment { key, by: -1 }),
        ("incrby" | "decrby", [key, by]) => {
            let by = integer(by);
            let by = if name == "incrby" { by } else { by.and_then(i64::checked_neg) };
            by.map(|by| Command::Increment { key, by }).ok_or_else(|| NO_INTEGER.to_owned())
        }
        ("append", [key, suffix]) => Ok(Command::Append { key, suffix }),
        ("mget", [_, ..]) => Ok(Command::GetMany(arguments.to_vec())),
        ("delifeq", [key, value]) => {
            Ok(Command::DeleteIf { key, condition: Condition::IfEqual(value) })
        }
        ("delex", [key]) => Ok(Command::Delete(vec![key])),
        ("delex", [key, option, value]) => match comparison(&lower(option), value) {
            Some(condition) => Ok(Command::DeleteIf { key, condition }),
            None => Err("ERR Invalid condition. Use IFEQ or IFNE".to_owned()),
        },
        ("getex", [key, options @ ..]) => {
            get_expiry(options).map(|expiry| Command::GetAndExpire { key, expiry })
        }
        ("expire" | "pexpire" | "expireat" | "pexpireat", [key, time, options @ ..]) => {
            expire(name, key, time, options)
        }
        ("persist", [key]) => {
            Ok(Command::Expire { key, expiry: Expiry::Never, guard: Guard::IfSome })
        }
        ("ttl", [key]) => Ok(Command::TimeToLive { key, unit: 1000 }),
        ("pttl", [key]) => Ok(Command::TimeToLive { key, unit: 1 }),
        ("watch", [_, ..]) => Ok(Command::Watch(arguments.to_vec())),
        _ if NAMES.split(' ').any(|known| known == name) => Err(wrong_number(name)),
        _ => return None,
    })
}

pub(crate) fn wrong_number(name: &str) -> String {
    format!("ERR wrong number of arguments for '{name}' command")
}

/// The name of a command or an option in lower case. Long ones are cut, and match nothing.
pub(crate) fn lower(name: &[u8]) -> String {
    String::from_utf8_lossy(&name[..name.len().min(64)]).to_ascii_lowercase()
}

fn set<'a>(mut set: Set<'a>, options: &[&'a [u8]]) -> Parsed<Set<'a>> {
    let (mut options, mut time) = (options.iter(), None);
    while let Some(option) = options.next() {
        let option = lower(option);
        let has_condition = set.condition != Condition::Always;
        let has_expiry = set.expiry != Expiry::Never || time.is_some();
        match option.as_str() {
            "nx" if !has_condition => set.condition = Condition::IfAbsent,
            "xx" if !has_condition => set.condition = Condition::IfPresent,
            "ifeq" | "ifne" if !has_condition => {
                let condition = options.next().and_then(|value| comparison(&option, value));
                set.condition = condition.ok_or(SYNTAX)?;
            }
            "get" => set.answer = Answer::Value,
            "keepttl" if !has_expiry => set.expiry = Expiry::Keep,
            "ex" | "px" | "exat" | "pxat" if !has_expiry => {
                time = Some((option, options.next().ok_or(SYNTAX)?));
            }
            _ => return Err(SYNTAX.to_owned()),
        }
    }
    if let Some((option, time)) = time {
        set.expiry = positive_expiry("set", &option, time)?;
    }
    Ok(set)
}

fn comparison<'a>(option: &str, value: &'a [u8]) -> Option<Condition<'a>> {
    match option {
        "ifeq" => Some(Condition::IfEqual(value)),
        "ifne" => Some(Condition::IfDifferent(value)),
        _ => None,
    }
}

/// The options of `GETEX`.
fn get_expiry(options: &[&[u8]]) -> Parsed<Expiry> {
    let Some((option, rest)) = options.split_first() else { return Ok(Expiry::Keep) };
    match (lower(option).as_str(), rest) {
        ("persist", []) => Ok(Expiry::Never),
        (option @ ("ex" | "px" | "exat" | "pxat"), [time]) => {
            positive_expiry("getex", option, time)
        }
        _ => Err(SYNTAX.to_owned()),
    }
}

fn expire<'a>(name: &str, key: &'a [u8], time: &[u8], options: &[&[u8]]) -> Parsed<Command<'a>> {
    let known = ["nx", "xx", "gt", "lt"];
    let options: Vec<_> = options.iter().map(|option| lower(option)).collect();
    if let Some(option) = options.iter().find(|option| !known.contains(&option.as_str())) {
        return Err(format!("ERR Unsupported option {option}"));
    }
    let incompatible = |which| format!("ERR {which} options at the same time are not compatible");
    let guard = match known.map(|known| options.iter().any(|option| option == known)) {
        [false, false, false, false] => Guard::Always,
        [true, false, false, false] => Guard::IfNone,
        [false, true, false, false] => Guard::IfSome,
        [false, _, true, false] => Guard::IfLater,
        [false, false, false, true] => Guard::IfEarlier,
        [false, true, false, true] => Guard::IfSomeAndEarlier,
        [true, ..] => return Err(incompatible("NX and XX, GT or LT")),
        [false, _, true, true] => return Err(incompatible("GT and LT")),
    };
    let option = match name {
        "expire" => "ex",
        "pexpire" => "px",
        "expireat" => "exat",
        _ => "pxat",
    };
    let expiry = expiry(option, integer(time).ok_or(NO_INTEGER)?);
    Ok(Command::Expire { key, expiry: expiry.ok_or_else(|| invalid_time(name))?, guard })
}

fn positive_expiry(name: &str, option: &str, time: &[u8]) -> Parsed<Expiry> {
    let time = integer(time).ok_or(NO_INTEGER)?;
    expiry(option, time).filter(|_| time > 0).ok_or_else(|| invalid_time(name))
}

/// The meaning of `EX`, `PX`, `EXAT` or `PXAT`. `None` if the time is too large.
fn expiry(option: &str, time: i64) -> Option<Expiry> {
    let time = if option.starts_with('p') { time } else { time.checked_mul(1000)? };
    if option.ends_with("at") {
        return Some(Expiry::At(time));
    }
    (time <= SPAN_MAX).then_some(Expiry::In(time))
}

fn invalid_time(name: &str) -> String {
    format!("ERR invalid expire time in '{name}' command")
}

/// Parses the words of a line.
#[cfg(test)]
pub(crate) fn parse_line(line: &str) -> Option<Parsed<Command<'_>>> {
    let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
    parse(&lower(words[0]), &words[1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs outlive a version, so these bytes must never change. `.` separates the arguments.
    #[test]
    fn commands_keep_their_bytes_and_levels() {
        let cases = [
            ("get a", 1, "01.61"),
            ("SET a b", 1, "02.61.62"),
            ("set a b nx", 1, "03.61.62"),
            ("set a b XX", 1, "04.61.62"),
            ("unlink a b", 1, "05.61.62"),
            ("exists a", 1, "06.61"),
            ("decrby a 5", 1, "07.61.fbffffffffffffff"),
            ("append a b", 1, "08.61.62"),
            ("mget a b", 1, "09.61.62"),
            ("set a b ifeq c get px 7", 2, "0a.61.62.0363.020700000000000000.01"),
            ("set a b xx keepttl", 2, "0a.61.62.02.01.00"),
            ("setnx a b", 2, "0a.61.62.01.00.02"),
            ("delex a ifne b", 2, "0b.61.0462"),
            ("getex a exat 1", 2, "0c.61.03e803000000000000"),
            ("persist a", 2, "0d.61.00.02"),
            ("pexpire a 1 xx lt", 2, "0d.61.020100000000000000.05"),
            ("ttl a", 2, "0e.61.e803"),
            ("watch a b", 2, "0f.61.62"),
        ];
        let transaction = Command::Transaction { watched: vec![(b"a", 3)], commands: b"b" };
        let cases =
            cases.map(|(line, level, hex)| (parse_line(line).unwrap().unwrap(), level, hex));
        for (command, level, expected) in
            cases.into_iter().chain([(transaction, 2, "10.62.61.0300000000000000")])
        {
            let bytes = command.encode();
            let hex = |bytes: &[u8]| bytes.iter().map(|it| format!("{it:02x}")).collect::<String>();
            let parts = std::iter::once(&bytes[..1]).chain(crate::command::items(&bytes[1..]));
            assert_eq!(parts.map(hex).collect::<Vec<_>>().join("."), expected);
            assert_eq!(command.level(), level, "{command:?}");
            assert_eq!(Command::decode(&bytes), Some(command));
        }
    }

    #[test]
    fn wrong_arguments_are_explained() {
        assert_eq!(parse_line("ping"), None);
        for (line, error) in [
            ("get", "'get'"),
            ("incrby a +5", "not an integer"),
            ("incrby a 007", "not an integer"),
            ("set a b nx xx", "syntax"),
            ("set a b ex 1 keepttl", "syntax"),
            ("set a b ifeq", "syntax"),
            ("set a b ex 0", "invalid expire time in 'set'"),
            ("psetex a 9223372036854775807 b", "invalid expire time in 'psetex'"),
            ("expireat a 9223372036854775807", "invalid expire time"),
            ("expire a 1 gt lt", "not compatible"),
            ("delex a ifdeq b", "IFEQ or IFNE"),
        ] {
            assert!(parse_line(line).unwrap().unwrap_err().contains(error), "{line}");
        }
    }
}
