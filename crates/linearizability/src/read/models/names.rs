//! Gives each key and each value a name, which the models compare and messages show.
//!
//! Names are as plain as the file allows: the string `"v1"` is named `v1`. If two different values
//! get one name in that way, as `7` and `"7"` do, [`Names::twins`] says so, and the caller starts
//! again with exact names.

use crate::hash::Map;
use crate::read::values::spelling::{Spelling, spell};
use crate::read::values::tape::{ByAtom, Node, Tape};
use crate::workloads::Text;
use crate::{Symbol, Symbols};

#[derive(Debug)]
pub(crate) struct Names<'a> {
    tape: &'a Tape,
    key_spelling: Spelling,
    spelling: Spelling,
    pub(crate) symbols: Symbols,
    keys: Table,
    values: Table,
    /// The text of each symbol that was asked for.
    texts: Vec<Option<Text>>,
}

/// The keys or the values that have names.
#[derive(Debug)]
struct Table {
    atoms: ByAtom<Option<Symbol>>,
    /// All other values, by their exact spelling.
    others: Map<String, Symbol>,
    /// For each symbol, the first value that has this name.
    owners: Vec<Option<Node>>,
    /// The first two values that differ, but have one name.
    twins: Option<[Node; 2]>,
}

impl Table {
    fn new(tape: &Tape) -> Self {
        Self { atoms: ByAtom::new(tape), others: Map::default(), owners: Vec::new(), twins: None }
    }

    #[inline]
    fn name(&mut self, tape: &Tape, node: Node, spelling: Spelling, all: &mut Symbols) -> Symbol {
        match tape.atom(node).and_then(|atom| *self.atoms.of(atom)) {
            Some(symbol) => symbol,
            None => self.add(tape, node, spelling, all),
        }
    }

    fn add(&mut self, tape: &Tape, node: Node, spelling: Spelling, all: &mut Symbols) -> Symbol {
        let mut intern = || all.intern(spell(tape, node, spelling).as_bytes());
        let symbol = if let Some(atom) = tape.atom(node) {
            *self.atoms.of(atom).get_or_insert_with(intern)
        } else {
            let exact = spell(tape, node, Spelling::Exact).into_owned();
            if let Some(&symbol) = self.others.get(&exact) {
                return symbol;
            }
            *self.others.entry(exact).or_insert(intern())
        };
        self.owners.resize(all.len(), None);
        if let Some(other) = self.owners[symbol.0 as usize].replace(node) {
            self.twins.get_or_insert([other, node]);
        }
        symbol
    }
}

impl<'a> Names<'a> {
    /// `spelling` is that of the values.
    pub(crate) fn new(tape: &'a Tape, key_spelling: Spelling, spelling: Spelling) -> Self {
        let (symbols, texts) = Default::default();
        let (keys, values) = (Table::new(tape), Table::new(tape));
        Self { tape, key_spelling, spelling, symbols, keys, values, texts }
    }

    /// The name of a key. It is empty if there is none.
    pub(crate) fn key(&mut self, node: Option<Node>) -> Symbol {
        match self.tape.present(node) {
            Some(node) => self.keys.name(self.tape, node, self.key_spelling, &mut self.symbols),
            None => self.symbols.intern(b""),
        }
    }

    pub(crate) fn value(&mut self, node: Node) -> Symbol {
        self.values.name(self.tape, node, self.spelling, &mut self.symbols)
    }

    /// The name of a value from the command line, where quotes around strings are optional.
    pub(crate) fn given(&mut self, node: Node) -> Symbol {
        self.symbols.intern(spell(self.tape, node, self.spelling).as_bytes())
    }

    pub(crate) fn key_text(&mut self, node: Option<Node>) -> Text {
        let symbol = self.key(node);
        self.text(symbol)
    }

    pub(crate) fn value_text(&mut self, node: Node) -> Text {
        let symbol = self.value(node);
        self.text(symbol)
    }

    fn text(&mut self, symbol: Symbol) -> Text {
        self.texts.resize(self.symbols.len(), None);
        let text = || Text::from(&*String::from_utf8_lossy(self.symbols.bytes(symbol)));
        self.texts[symbol.0 as usize].get_or_insert_with(text).clone()
    }

    /// Two different keys that have one name, and two such values.
    pub(crate) const fn twins(&self) -> [Option<[Node; 2]>; 2] {
        [self.keys.twins, self.values.twins]
    }
}
