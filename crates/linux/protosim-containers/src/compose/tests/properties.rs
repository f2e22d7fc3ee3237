//! Seeded random input for the parsers.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::load;
use crate::compose::env_file::{self, Format};
use crate::compose::{Variables, command, expand};

/// The pieces of text that mean something to at least one parser, separated by `|`.
const PIECES: &str = "a|A|é|🦀|0|101|-|+|.|_|e| |\t|\n|\r\n|\r|'|\"|`|\\|\\0|\\n|$|$A|${|${A:-|{|}|(|)\
    |#| #|=|:|: |?|;|>|export |[|]|,|&a |*a|<<|!reset |2001-1-2|T3:4:5Z";

fn texts(seed: u64, count: usize) -> impl Iterator<Item = String> {
    let pieces = Vec::from_iter(PIECES.split('|'));
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = move |limit: usize| random.next_u32() as usize % limit;
    (0..count).map(move |_| (0..below(10)).map(|_| pieces[below(pieces.len())]).collect())
}

fn parse(text: &str, format: Format) -> Result<Variables, usize> {
    let mut variables = Variables::new();
    env_file::parse(text, format, &[], &mut variables).map_err(|(line, _)| line)?;
    Ok(variables)
}

#[test]
fn escaped_text_is_read_back_unchanged() {
    let variables = Variables::from([("A".to_owned(), "set".to_owned())]);
    for text in texts(1, 3000) {
        let without_variables = text.replace('$', "$$");
        assert_eq!(expand(&without_variables, &variables).unwrap(), text);

        let quote = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        assert_eq!(command::split(&format!("a {} b", quote(&text))).unwrap(), ["a", &text, "b"]);

        let file = format!("B={} # c\nC=d", quote(&without_variables));
        let expected = [("B".to_owned(), text), ("C".to_owned(), "d".to_owned())];
        assert_eq!(parse(&file, Format::Dotenv), Ok(expected.into()));
    }
}

#[test]
fn any_line_of_an_environment_file_leaves_the_next_one_alone() {
    for text in texts(2, 3000) {
        for format in [Format::Dotenv, Format::Raw] {
            match parse(&format!("FIRST=1\nB={text}\nLAST=2"), format) {
                Ok(all) => assert_eq!([&all["FIRST"], &all["LAST"]], ["1", "2"], "{text:?}"),
                Err(line) => {
                    assert!((2..=text.split('\n').count() + 1).contains(&line), "{text:?}");
                }
            }
        }
    }
}

#[test]
fn any_value_is_read_or_refused_with_its_place() {
    let keys = ["command", "environment", "extra_hosts", "ports", "user", "volumes"];
    for (key, text) in keys.iter().cycle().zip(texts(3, 600)) {
        if let Err(error) = load(&format!("{key}: {text}"), "A=set") {
            assert!(error.to_string().contains("compose.yaml:"), "{key}: {text:?}: {error}");
        }
    }
}
