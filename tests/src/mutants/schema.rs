//! Merges planted bugs into one source file, which selects among them at run time. This is known as
//! a mutant schema.
//!
//! Each function that a patch changes gets a `match` on the static `PLANTED`, with one arm for each
//! version of its body. The sources have the layout of rustfmt, so indentation shows where a
//! function ends.

/// A line outside of functions, or a whole function.
#[derive(Debug, Default)]
struct Item {
    /// The line, or the signature with its opening brace.
    head: String,
    /// The rest of a function, with its closing brace.
    body: String,
}

/// An item of the original file, with the changes of all bugs.
#[derive(Debug)]
struct Variants {
    original: Item,
    /// Items that patches add before this one, such as fields. Only their own bug uses them.
    added: String,
    /// The arms of the `match`.
    arms: String,
}

/// A source file with any number of bugs.
#[derive(Debug)]
pub(super) struct Schema(Vec<Variants>);

impl Schema {
    pub(super) fn new(original: &str) -> Self {
        let plain = |original| Variants { original, added: String::new(), arms: String::new() };
        // Patches can add items at the end, before this empty one.
        Self(items(original).into_iter().chain([Item::default()]).map(plain).collect())
    }

    /// Adds the version of the file that `number` selects.
    pub(super) fn add(&mut self, number: usize, patched: &str) -> Result<(), String> {
        let mut patched = items(patched).into_iter().chain([Item::default()]);
        for Variants { original, added, arms } in &mut self.0 {
            let item = loop {
                let item = patched.next().ok_or_else(|| {
                    let head = original.head.trim();
                    format!(
                        "outside of function bodies, it may only add lines, but changes: {head}"
                    )
                })?;
                if item.head == original.head {
                    break item;
                }
                *added += &(item.head + &item.body);
            };
            if item.body != original.body {
                *arms += &format!("{number} => {{\n{}", item.body);
            }
        }
        Ok(())
    }

    pub(super) fn source(&self) -> String {
        let source = |Variants { original: Item { head, body }, added, arms }: &Variants| {
            if arms.is_empty() {
                return format!("{added}{head}{body}");
            }
            // Unlike an atomic, a mutable static can be read in a `const fn`.
            format!(
                "{added}{head}match unsafe {{ crate::PLANTED }} {{\n{arms}_ => {{\n{body}}}}}\n"
            )
        };
        self.0.iter().map(source).collect()
    }
}

fn items(source: &str) -> Vec<Item> {
    let mut items = Vec::new();
    let mut lines = source.split_inclusive('\n');
    while let Some(line) = lines.next() {
        let mut item = Item { head: line.to_owned(), body: String::new() };
        let is_qualifier = |word: &&str| *word == "const" || word.starts_with("pub");
        if line.split_whitespace().find(|word| !is_qualifier(word)) == Some("fn") {
            while !item.head.trim_end().ends_with(['{', '}', ';']) {
                let Some(next) = lines.next() else { break };
                item.head += next;
            }
            let indent = &line[..line.len() - line.trim_start().len()];
            let end = format!("\n{indent}}}\n");
            while item.head.ends_with("{\n") && !item.body.ends_with(&end) {
                let Some(next) = lines.next() else { break };
                item.body += next;
            }
        }
        items.push(item);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGINAL: &str = "struct A {\n}\npub const fn f(\n) -> u8 {\n    1\n}\nfn g() {}\n";

    #[test]
    fn each_changed_body_is_an_arm_and_added_items_are_shared() {
        let mut schema = Schema::new(ORIGINAL);
        assert_eq!(schema.source(), ORIGINAL);
        schema.add(1, &ORIGINAL.replace('1', "2")).unwrap();
        schema.add(2, &ORIGINAL.replace("A {\n", "A {\n    b: u8,\n")).unwrap();
        let merged = "struct A {\n    b: u8,\n}\npub const fn f(\n) -> u8 {\n\
                      match unsafe { crate::PLANTED } {\n1 => {\n    2\n}\n_ => {\n    1\n}\n}}\n\
                      fn g() {}\n";
        assert_eq!(schema.source(), merged);
    }

    #[test]
    fn changed_signature_is_refused() {
        let error = Schema::new(ORIGINAL).add(1, &ORIGINAL.replace("u8", "u16")).unwrap_err();
        assert!(error.contains("pub const fn f("), "{error}");
    }
}
