//! Distinguishes a user's own code from that of runtimes and well-known libraries, by its names.
//! Coverage and the search for race conditions concentrate on the former.
//!
//! The lists below are separated by spaces. Those of sources hold substrings, and most others
//! prefixes.

use super::function::Function;
use super::runtime::{PYTHON_INTERPRETER, RUBY_SYMBOL};
use crate::native::elf::Elf;

/// Where code comes from. Later variants are more likely to have the bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A runtime's code, which gets no breakpoint unless a scenario names it. Some runtimes copy
    /// their own code.
    Runtime,
    /// An interpreter, which runs one thread at a time, under a global lock.
    Interpreter,
    Library,
    Own,
}

const RUNTIME_FILES: &str = "ld- libc. libcrypto libdl. libgcc_s. libjemalloc libm. libmimalloc \
    libpthread. librt. libssl libstdc++ libc++ libtcmalloc libz. libjava. libjli. libnet. libnio. \
    libjimage. libmanagement. libverify. libclrjit. libcoreclr. beam.smp";

/// The JVM, its `libzip`, Node.js and Ruby define one of these.
const RUNTIME_SYMBOLS: [&str; 4] =
    ["JNI_CreateJavaVM", "ZIP_Open", "napi_create_function", RUBY_SYMBOL];

const GO_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto database \
    debug embed encoding errors expvar flag fmt go hash html image index internal io iter log maps \
    math mime net os path plugin reflect regexp runtime slices sort strconv strings sync syscall \
    testing text time type unicode unique vendor weak";

/// Go's own linker gives this name to the C code of the runtime.
const GO_C_CODE: &str = "runtime/cgo(";

const GO_TEST_FRAMEWORKS: [&str; 6] = [
    "github.com/davecgh/go-spew/",
    "github.com/google/go-cmp/",
    "github.com/onsi/",
    "github.com/stretchr/testify/",
    "go.uber.org/goleak",
    "gotest.tools/",
];

/// An array, because a survey compares it with every function of a program.
const ALLOCATORS: [&str; 4] = ["je_", "_rjem_", "mi_", "_mi_"];

/// Rust's libtest, and the common frameworks for C++. A user's crate may be called `test` too, so
/// libtest is listed by its parts.
const TEST_FRAMEWORKS: &str = "test::console:: test::formatters:: test::run_test test::test_main \
    test::helpers:: test::test_result:: test::term:: test::cli:: test::time:: test::types:: \
    test::event:: test::__rust getopts:: testing:: Catch:: doctest:: boost::unit_test::";

/// The standard libraries of Rust and C++ are no runtimes here, because a user's code is inlined
/// into their generic functions.
const LIBRARIES: &str = "std:: core:: alloc:: hashbrown:: tokio:: mio:: hyper h2:: futures_ \
    parking_lot tracing bytes:: absl:: boost:: grpc golang.org/ google.golang.org/ go.uber.org/";

const RUNTIME_SOURCES: &str = "/rustc/ /rust/deps/ /lib/rustlib/ /usr/include/ /lib/gcc/ <";
const LIBRARY_SOURCES: &str = "/registry/src/ /pkg/mod/ /vendor/";

impl Origin {
    pub(super) fn of_program(file_name: &str, elf: &Elf<'_>) -> Self {
        let exports = |name| elf.export(name).is_some();
        if RUNTIME_FILES.split(' ').any(|prefix| file_name.starts_with(prefix))
            || RUNTIME_SYMBOLS.into_iter().any(exports)
        {
            return Self::Runtime;
        }
        if exports(PYTHON_INTERPRETER) { Self::Interpreter } else { Self::Own }
    }

    pub(crate) fn of_function(function: &Function) -> Self {
        if Self::is_runtime(function) || Self::is_test_framework(function) {
            return Self::Runtime;
        }
        let name = function.name().trim_start_matches('<');
        if LIBRARIES.split(' ').any(|prefix| name.starts_with(prefix)) {
            Self::Library
        } else {
            Self::Own
        }
    }

    fn is_test_framework(function: &Function) -> bool {
        let name = function.name().trim_start_matches('<');
        TEST_FRAMEWORKS.split(' ').any(|prefix| name.starts_with(prefix))
    }

    /// This needs no demangling.
    pub(crate) fn is_runtime(Function { symbol, is_go, .. }: &Function) -> bool {
        if !is_go {
            return symbol.starts_with(GO_C_CODE)
                || ALLOCATORS.iter().any(|prefix| symbol.starts_with(prefix));
        }
        // The arguments of a generic function name other packages.
        let symbol = symbol.split_once('[').map_or(&**symbol, |(name, _)| name);
        let root = symbol.split_once('/').or_else(|| symbol.split_once('.'));
        let is_generated = symbol.starts_with("type.") || symbol.starts_with("type:");
        is_generated
            || GO_TEST_FRAMEWORKS.iter().any(|prefix| symbol.starts_with(prefix))
            || root.is_none_or(|(root, _)| GO_PACKAGES.split(' ').any(|package| package == root))
    }

    pub(crate) fn of_source(path: &str) -> Self {
        let matches = |list: &str| list.split(' ').any(|part| path.contains(part));
        if matches(RUNTIME_SOURCES) {
            Self::Runtime
        } else if matches(LIBRARY_SOURCES) {
            Self::Library
        } else {
            Self::Own
        }
    }
}
