//! A template: a command with choices in it, such as `SET {id} {1|2} {NX|XX|}`.
//!
//! Seeds draw commands from templates. The shrinker goes the other way: it matches a command against
//! a template to recover its choices, and then tries simpler ones.
//!
//! `{id}` becomes the name of the command's sequence. A *domain* is a named choice that several
//! templates share.

use std::collections::BTreeMap;
use std::ops::Range;

use protosim_engine::engine::Stream;

/// The share of draws that take the empty alternative of a choice. A command with all its options
/// at once is mostly an error.
const OMITTED_PPM: u32 = 700_000;

/// Returns the meaning of `{word}`.
type Lookup<'a> = &'a dyn Fn(&str) -> Result<Template, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Template {
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    /// The ID of the sequence.
    Id,
    Choice(Vec<Template>),
}

/// A choice as one command has made it.
#[derive(Clone)]
struct Taken<'a> {
    alternatives: &'a [Template],
    chosen: usize,
    /// The bytes of the command that the chosen alternative has produced.
    span: Range<usize>,
}

impl Template {
    pub(crate) fn literal(text: &str) -> Self {
        Self { parts: vec![Part::Text(text.to_owned())] }
    }

    /// Braces hold a choice if they have a `|`, and a name if they have one word. All other braces
    /// stay, so JSON needs no escapes. A backslash escapes `{`, `|` and `}`.
    pub(crate) fn parse(text: &str, lookup: Lookup<'_>) -> Result<Self, String> {
        let mut template = Self::default();
        let mut rest = text;
        while let Some(start) = rest.find(['{', '\\']) {
            let before = &rest[..start];
            let after = &rest[start + 1..];
            template.push(before);
            if rest[start..].starts_with('\\') {
                let is_escape = after.starts_with(['{', '|', '}']);
                template.push(if is_escape { &after[..1] } else { "\\" });
                rest = &after[usize::from(is_escape)..];
                continue;
            }

            let alternatives;
            (alternatives, rest) = split(after).ok_or("a `{` is never closed")?;
            match alternatives[..] {
                ["id"] => template.parts.push(Part::Id),
                // `${word}` is a shell variable.
                [word] if is_word(word) && !before.ends_with('$') => {
                    template.parts.extend(lookup(word)?.parts);
                }
                [inner] => {
                    template.push("{");
                    template.parts.extend(Self::parse(inner, lookup)?.parts);
                    template.push("}");
                }
                _ => template.parts.extend(Self::choice(&alternatives, lookup)?.parts),
            }
        }
        template.push(rest);
        Ok(template)
    }

    /// Reads alternatives without their braces, such as `1|2|x`.
    pub(crate) fn parse_domain(text: &str, lookup: Lookup<'_>) -> Result<Self, String> {
        match split(&format!("{text}}}")) {
            Some((alternatives, "")) => Self::choice(&alternatives, lookup),
            Some(_) | None => Err("its braces do not match".to_owned()),
        }
    }

    fn choice(alternatives: &[&str], lookup: Lookup<'_>) -> Result<Self, String> {
        let alternatives = alternatives.iter().map(|text| Self::parse(text, lookup));
        Ok(Self { parts: vec![Part::Choice(alternatives.collect::<Result<_, _>>()?)] })
    }

    fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    fn push(&mut self, text: &str) {
        match self.parts.last_mut() {
            Some(Part::Text(last)) => last.push_str(text),
            _ if text.is_empty() => {}
            _ => self.parts.push(Part::Text(text.to_owned())),
        }
    }

    /// Whether some of its commands have the ID of their sequence.
    pub(crate) fn has_id(&self) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Text(_) => false,
            Part::Id => true,
            Part::Choice(alternatives) => alternatives.iter().any(Self::has_id),
        })
    }

    pub(crate) fn draw(&self, id: &str, stream: &mut Stream) -> String {
        self.expand(id, &mut |alternatives| {
            let empty = alternatives.iter().position(Self::is_empty);
            match empty {
                Some(empty) if alternatives.len() == 1 || stream.chance_ppm(OMITTED_PPM) => empty,
                // Any alternative but the empty one.
                Some(empty) => {
                    (empty + 1 + stream.place(alternatives.len() - 1)) % alternatives.len()
                }
                None => stream.place(alternatives.len()),
            }
        })
    }

    /// The command without options, and with the first alternative of each other choice.
    pub(crate) fn plain(&self, id: &str) -> String {
        self.expand(id, &mut |all| all.iter().position(Self::is_empty).unwrap_or(0))
    }

    fn expand(&self, id: &str, choose: &mut dyn FnMut(&[Self]) -> usize) -> String {
        let mut command = String::new();
        self.write(id, choose, &mut command);
        command.truncate(command.trim_end().len());
        command
    }

    fn write(&self, id: &str, choose: &mut dyn FnMut(&[Self]) -> usize, command: &mut String) {
        for part in &self.parts {
            match part {
                Part::Text(text) => command.push_str(joined(command, text)),
                Part::Id => command.push_str(id),
                Part::Choice(all) => all[choose(all)].write(id, choose, command),
            }
        }
    }

    /// Whether the template can produce this command.
    pub(crate) fn can_produce(&self, id: &str, command: &str) -> bool {
        self.derivation(id, command).is_some()
    }

    /// The choices that produce `command`, if there are any.
    fn derivation(&self, id: &str, command: &str) -> Option<Vec<Taken<'_>>> {
        // `expand` trims the space before an omitted last option, so a match may need it back.
        let mut by_end = self.matches(id, &format!("{command} "), 0);
        by_end.split_off(&command.len()).into_values().next()
    }

    /// The commands that differ from `command` in one choice, for which they have nothing or an
    /// earlier alternative. There are none unless this template can produce it.
    pub(crate) fn simpler(&self, id: &str, command: &str) -> Vec<String> {
        let text = format!("{command} ");
        let mut simpler = Vec::new();
        for Taken { alternatives, chosen, span } in self.derivation(id, command).unwrap_or_default()
        {
            for (index, alternative) in alternatives.iter().enumerate() {
                if index >= chosen && !alternative.is_empty() {
                    continue;
                }
                let plain = alternative.plain(id);
                let mut other = text[..span.start].to_owned();
                if text[span.clone()].starts_with(' ') && !plain.is_empty() {
                    other.push(' ');
                }
                other += joined(&other, &plain);
                other += joined(&other, &text[span.end..]);
                simpler.push(other.trim_end().to_owned());
            }
        }

        simpler.retain(|other| other.len() <= command.len() && other != command);
        simpler.sort_by_key(String::len);
        simpler
    }

    /// For each position at which a match from `start` on can end, the choices of one such match.
    fn matches(&self, id: &str, text: &str, start: usize) -> BTreeMap<usize, Vec<Taken<'_>>> {
        let mut ends = BTreeMap::from([(start, Vec::new())]);
        for part in &self.parts {
            for (at, taken) in std::mem::take(&mut ends) {
                let literal = match part {
                    Part::Text(literal) => joined(&text[..at], literal),
                    Part::Id => id,
                    Part::Choice(all) => {
                        for (chosen, alternative) in all.iter().enumerate() {
                            for (end, inner) in alternative.matches(id, text, at) {
                                let own = [Taken { alternatives: all, chosen, span: at..end }];
                                ends.entry(end).or_insert_with(|| [&*taken, &own, &inner].concat());
                            }
                        }
                        continue;
                    }
                };
                if text[at..].starts_with(literal) {
                    ends.entry(at + literal.len()).or_insert(taken);
                }
            }
        }
        ends
    }
}

/// `text` as it follows `before`. An option that is left out leaves no second space.
fn joined<'a>(before: &str, text: &'a str) -> &'a str {
    let has_gap = before.is_empty() || before.ends_with(' ');
    if has_gap { text.strip_prefix(' ').unwrap_or(text) } else { text }
}

fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_lowercase())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-.".contains(letter))
}

/// Splits `a|b}rest` into the alternatives and the rest.
fn split(text: &str) -> Option<(Vec<&str>, &str)> {
    let mut alternatives = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (byte, depth) {
            (b'\\', _) => drop(bytes.next()),
            (b'|' | b'}', 0) => {
                alternatives.push(&text[start..at]);
                start = at + 1;
                if byte == b'}' {
                    return Some((alternatives, &text[start..]));
                }
            }
            (b'{', _) => depth += 1,
            (b'}', _) => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use protosim_engine::engine::Seed;

    use super::*;

    fn parse(text: &str) -> Result<Template, String> {
        let unknown = |word: &str| Err(format!("no {word}"));
        Template::parse(text, &|word| match word {
            "v" => Template::parse_domain("1|22", &unknown),
            _ => unknown(word),
        })
    }

    fn all(text: &str) -> Vec<String> {
        let template = parse(text).unwrap();
        let stream = &mut Seed::new(1).stream("test");
        let commands: BTreeSet<_> = (0..200).map(|_| template.draw("s", stream)).collect();
        commands.into_iter().collect()
    }

    #[test]
    fn only_choices_and_names_lose_their_braces() {
        assert_eq!(all("a {b|} {id} {c|}"), ["a b s", "a b s c", "a s", "a s c"]);
        assert_eq!(all(r#"{"k": {v}} {}"#), [r#"{"k": 1} {}"#, r#"{"k": 22} {}"#]);
        assert_eq!(
            all(r"{{id}} ${v} \{v\} {a\|\|b|c} \n | é"),
            [r"{s} ${v} {v} a||b \n | é", r"{s} ${v} {v} c \n | é"]
        );
        assert_eq!(parse("a {w}"), Err("no w".to_owned()));
        assert_eq!(parse("a {b|{c}"), Err("a `{` is never closed".to_owned()));
    }

    #[test]
    fn simpler_commands_change_one_choice() {
        let template = parse("SET {id} {v} {NX|XX|} {EX {v}|} GET").unwrap();
        assert_eq!(
            template.simpler("s", "SET s 22 XX EX 1 GET"),
            ["SET s 22 XX GET", "SET s 22 EX 1 GET", "SET s 1 XX EX 1 GET", "SET s 22 NX EX 1 GET"]
        );
        assert_eq!(template.simpler("s", "SET s 1 GET"), [""; 0]);
        assert_eq!(template.simpler("s", "SET s 22 PX 1 GET"), [""; 0]);
        assert_eq!(parse("a {b|}").unwrap().simpler("s", "a b"), ["a"]);
    }
}
