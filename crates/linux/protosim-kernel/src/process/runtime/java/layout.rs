//! The layout of the JVM's C++ structures, which changes with every release.
//!
//! The JVM exports a description of them for debuggers such as `jhsdb`: one table of fields, and
//! one of types. So this needs neither offsets for each version nor debug symbols.

use std::collections::BTreeMap;

use crate::call::Call;
use crate::process::runtime::peek;

/// The entries of both tables have this many words, and begin with the name of a type.
const FIELD_WORDS: u64 = 6;
const TYPE_WORDS: u64 = 5;

/// Real tables have fewer than 1,000 entries.
const ENTRIES_MAX: u64 = 10_000;

/// The types that [`Layout`] describes.
const TYPES: [&str; 10] = [
    "AbstractInterpreter",
    "Abstract_VM_Version",
    "ConstMethod",
    "ConstantPool",
    "InstanceKlass",
    "InterpreterCodelet",
    "Klass",
    "Method",
    "StubQueue",
    "Symbol",
];

/// Offsets of fields, unless their comments say otherwise. [`Layout::read`] has their C++ names.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    /// The address of the global that points to the queue of the interpreter's machine code.
    pub(super) interpreter: u64,
    pub(super) queue_buffer: u64,
    pub(super) queue_end: u64,
    pub(super) codelet_size: u64,
    pub(super) codelet_bytecode: u64,
    /// The *body* of a method is its immutable part.
    pub(super) method_body: u64,
    pub(super) body_pool: u64,
    pub(super) body_flags: u64,
    pub(super) body_name: u64,
    pub(super) body_code_size: u64,
    pub(super) body_code: u64,
    pub(super) pool_class: u64,
    pub(super) pool_entries: u64,
    pub(super) class_name: u64,
    pub(super) source_file: SourceFile,
    pub(super) symbol_length: u64,
    pub(super) symbol_text: u64,
    /// The smallest byte in a compressed number. From JDK 20 on, they avoid zeros.
    pub(super) smallest_byte: u64,
}

/// The field with the constant pool index of a class's file name. It has moved in JDK 15.
#[derive(Clone, Copy, Debug)]
pub(super) enum SourceFile {
    InClass(u64),
    InPool(u64),
}

impl Layout {
    pub(super) fn read(call: &mut Call<'_>) -> Option<Self> {
        let mut known = BTreeMap::new();
        for (owner, entry) in table(call, "Struct", FIELD_WORDS)? {
            let [_, name, _, _, offset, address] = entry[..] else { return None };
            let name = peek::c_string(call, name)?;
            // Only a static field has an address.
            known.insert(format!("{owner}::{name}"), if address == 0 { offset } else { address });
        }
        for (name, entry) in table(call, "Type", TYPE_WORDS)? {
            known.insert(format!("sizeof({name})"), *entry.last()?);
        }

        let get = |name: &str| known.get(name).copied();
        let source_file = match get("ConstantPool::_source_file_name_index") {
            Some(offset) => SourceFile::InPool(offset),
            None => SourceFile::InClass(get("InstanceKlass::_source_file_name_index")?),
        };
        // JDK 8 reports the version of its VM instead, which is 25.
        let version = peek::number(call, get("Abstract_VM_Version::_vm_major_version")?, 0, 4)?;
        let avoids_zeros = version >= 20 && matches!(source_file, SourceFile::InPool(_));
        Some(Self {
            interpreter: get("AbstractInterpreter::_code")?,
            queue_buffer: get("StubQueue::_stub_buffer")?,
            queue_end: get("StubQueue::_queue_end")?,
            codelet_size: get("InterpreterCodelet::_size")?,
            codelet_bytecode: get("InterpreterCodelet::_bytecode")?,
            method_body: get("Method::_constMethod")?,
            body_pool: get("ConstMethod::_constants")?,
            body_flags: get("ConstMethod::_flags").or_else(|| get("ConstMethod::_flags._flags"))?,
            body_name: get("ConstMethod::_name_index")?,
            body_code_size: get("ConstMethod::_code_size")?,
            body_code: get("sizeof(ConstMethod)")?,
            pool_class: get("ConstantPool::_pool_holder")?,
            pool_entries: get("sizeof(ConstantPool)")?,
            class_name: get("Klass::_name")?,
            source_file,
            symbol_length: get("Symbol::_length")?,
            symbol_text: get("Symbol::_body")?,
            smallest_byte: avoids_zeros.into(),
        })
    }
}

/// The entries of a table that are about one of [`TYPES`], each with the name of that type.
fn table(call: &mut Call<'_>, kind: &str, words: u64) -> Option<Vec<(String, Vec<u64>)>> {
    let stride = global(call, &format!("gHotSpotVM{kind}EntryArrayStride"))?;
    if stride != words * 8 {
        return None;
    }
    let start = global(call, &format!("gHotSpotVM{kind}s"))?;

    let mut entries = Vec::new();
    let mut name = String::new();
    let mut name_address = 0;
    for index in 0..ENTRIES_MAX {
        let entry = peek::words(call, start.checked_add(index * stride)?, words)?;
        if entry[0] == 0 {
            break;
        }
        // The fields of a type are adjacent, which saves most reads.
        if entry[0] != name_address {
            name_address = entry[0];
            name = peek::c_string(call, name_address)?;
        }
        if TYPES.contains(&name.as_str()) {
            entries.push((name.clone(), entry));
        }
    }
    Some(entries)
}

fn global(call: &mut Call<'_>, name: &str) -> Option<u64> {
    let address = call.platform.export(call.space, name)?;
    peek::word(call, address, 0)
}
