//! A function of a guest program, and the demangling of Rust and C++ names.
//!
//! A large program has many functions, so a name is demangled only when it is needed.

use std::ops::Range;
use std::sync::OnceLock;

use cpp_demangle::DemangleOptions;
use memchr::memmem::Finder;

#[derive(Debug)]
pub(crate) struct Function {
    /// The offsets of the function's code in the file.
    pub(crate) range: Range<u64>,
    /// The first instruction that each call executes once.
    pub(crate) entry: u64,
    pub(crate) is_go: bool,
    /// Empty if the program is stripped.
    pub(crate) symbol: String,
    name: OnceLock<String>,
}

impl Function {
    pub(super) fn new(range: Range<u64>, symbol: &str) -> Self {
        let entry = range.start;
        let symbol = symbol.to_owned();
        Self { range, entry, is_go: false, symbol, name: OnceLock::new() }
    }

    pub(super) fn of_go(range: Range<u64>, entry: u64, name: &str) -> Self {
        Self { entry, is_go: true, ..Self::new(range, name) }
    }

    pub(crate) const fn size(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// The function's name in the source, without parameters.
    pub(crate) fn name(&self) -> &str {
        self.name.get_or_init(|| demangle(&self.symbol))
    }

    /// Whether the function may have a name with this [`hint`]. This is much faster than
    /// demangling.
    pub(super) fn mentions(&self, hint: &Finder<'_>) -> bool {
        !self.symbol.is_empty() && hint.find(self.symbol.as_bytes()).is_some()
    }
}

/// A part of a name that no mangling changes. It may be empty.
pub(super) fn hint(name: &str) -> &str {
    let path = name.split(['<', '{', '(']).next().filter(|path| !path.contains("operator"));
    let mut words = path
        .unwrap_or_default()
        .rsplit(|character: char| !character.is_alphanumeric() && character != '_');
    words.find(|word| !word.is_empty()).unwrap_or_default()
}

pub(super) fn demangle(symbol: &str) -> String {
    if let Ok(name) = rustc_demangle::try_demangle(symbol) {
        return format!("{name:#}");
    }
    let options = DemangleOptions::new().no_params().no_return_type();
    // Without the prefix, a C function such as `f` would be read as the name of a type.
    if symbol.starts_with("_Z")
        && let Ok(parsed) = cpp_demangle::Symbol::new(symbol)
        && let Ok(name) = parsed.demangle(&options)
    {
        return name;
    }
    symbol.to_owned()
}
