//! Finds out whose Python code a thread executes: the user's, a library's, or a test framework's.
//!
//! The layout of CPython's frames changes with each version, but its C API is stable. So the
//! stopped thread, which holds the interpreter's lock, is made to call a few getters. They run no
//! Python code and change no reference count, so the program notices nothing.

use std::collections::BTreeMap;

use crate::call::Call;
use crate::platform::Registers;
use crate::process::runtime::invoke::{self, SCRATCH_DEPTH};
use crate::process::runtime::{Origin, peek};

/// The top-level packages of test frameworks. Plugins of pytest have a prefix instead.
const TEST_FRAMEWORKS: [&str; 8] =
    ["_pytest", "coverage", "execnet", "hypothesis", "pluggy", "pytest", "unittest", "xdist"];

/// The parts of the standard library in which threads spend most of their bytecodes. Any other
/// package may be the code under test, wherever it is installed.
const LIBRARIES: [&str; 16] = [
    "_frozen_importlib",
    "_frozen_importlib_external",
    "_weakrefset",
    "asyncio",
    "concurrent",
    "contextlib",
    "enum",
    "importlib",
    "logging",
    "multiprocessing",
    "queue",
    "selectors",
    "socket",
    "threading",
    "traceback",
    "weakref",
];

/// The header of a string has been the same since Python 3.3, except in free-threaded builds. There,
/// all modules count as the user's.
const TYPE_OFFSET: u64 = 8;
const STRING_FLAGS_OFFSET: u64 = 32;
const IS_ASCII: u64 = 1 << 6;

fn origin_of(module: &str) -> Origin {
    let package = module.split('.').next().unwrap_or_default();
    let is_plugin = package.starts_with("pytest_") || package.starts_with("protosim_");
    if TEST_FRAMEWORKS.contains(&package) || is_plugin {
        Origin::TestFramework
    } else if LIBRARIES.contains(&package) {
        Origin::Library
    } else {
        Origin::Own
    }
}

#[derive(Clone, Debug)]
pub(super) struct Modules {
    get_globals: u64,
    next_item: u64,
    as_utf8: u64,
    string_type: u64,
    /// By the address of a module's globals.
    origins: BTreeMap<u64, Origin>,
}

impl Modules {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        let mut export = |name| call.platform.export(call.space, name);
        Some(Self {
            get_globals: export("PyEval_GetGlobals")?,
            next_item: export("PyDict_Next")?,
            as_utf8: export("PyUnicode_AsUTF8")?,
            string_type: export("PyUnicode_Type")?,
            origins: BTreeMap::new(),
        })
    }

    /// The origin of the caller's innermost frame. The caller must be between two bytecodes.
    pub(super) fn current(&mut self, call: &mut Call<'_>) -> Origin {
        let Some(globals) = invoke::pointer(call, self.get_globals, &[]) else {
            return Origin::Library;
        };
        if let Some(origin) = self.origins.get(&globals) {
            return *origin;
        }
        let origin = self.name(call, globals).map_or(Origin::Own, |name| origin_of(&name));
        // The user's code may run with temporary globals, whose address is used again.
        if origin != Origin::Own {
            self.origins.insert(globals, origin);
        }
        origin
    }

    /// The first global of a module is `__name__`.
    fn name(&self, call: &mut Call<'_>, globals: u64) -> Option<String> {
        let position = call.thread().registers[Registers::SP].checked_sub(SCRATCH_DEPTH)?;
        let value = position + 8;
        call.write(position, &[0; 16]).ok()?;
        invoke::pointer(call, self.next_item, &[globals, position, 0, value])?;

        // Anything but an ASCII string would make the next getter allocate, or raise an exception.
        let name = peek::word(call, value, 0)?;
        if peek::word(call, name, TYPE_OFFSET)? != self.string_type
            || peek::number(call, name, STRING_FLAGS_OFFSET, 1)? & IS_ASCII == 0
        {
            return None;
        }
        let text = invoke::pointer(call, self.as_utf8, &[name])?;
        peek::c_string(call, text)
    }
}
