//! The modules of this crate import each other without a cycle, and share no global state.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use regex::Regex;

/// The text of each module outside its tests, by its path from the root.
fn read(directory: &Path, parent: &[String], modules: &mut BTreeMap<Vec<String>, String>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        let name = path.file_stem().unwrap().display().to_string();
        let own = [parent, std::slice::from_ref(&name)].concat();
        if path.is_dir() {
            read(&path, &own, modules);
        } else if !["lib", "layers", "tests"].contains(&&*name) {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.split("#[cfg(test)]").next().unwrap().lines();
            let code: Vec<_> = code.filter(|line| !line.trim_start().starts_with("//")).collect();
            modules.insert(if name == "mod" { parent.to_vec() } else { own }, code.join("\n"));
        }
    }
}

fn modules() -> BTreeMap<Vec<String>, String> {
    let mut modules = BTreeMap::new();
    read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &[], &mut modules);
    modules
}

#[test]
fn imports_have_no_cycle() {
    let modules = modules();
    let paths = Regex::new(r"\b(crate|super)::(\{[^;]*\}|\w+(::\w+)*)").unwrap();
    // For each module, its siblings that it or one of its children imports.
    let mut imports = BTreeMap::<&[String], BTreeSet<Vec<String>>>::new();
    for (module, text) in &modules {
        for found in paths.captures_iter(text) {
            let base = if &found[1] == "super" { &module[..module.len() - 1] } else { &[] };
            for path in found[2].trim_matches(['{', '}']).split(',') {
                let names = path.trim().split("::").map(str::to_owned);
                let target: Vec<_> = base.iter().cloned().chain(names).collect();
                let shared =
                    module.iter().zip(&target).take_while(|(one, other)| one == other).count();
                // The root exports items of all layers, so such an import could hide a cycle.
                assert!(modules.contains_key(&target[..1]), "{module:?} imports {target:?}");
                if let (Some(from), Some(to)) = (module.get(..=shared), target.get(..=shared)) {
                    imports.entry(from).or_default().insert(to.to_vec());
                }
            }
        }
    }
    assert!(imports.len() > 30, "{imports:?}");
    loop {
        let left: BTreeSet<_> = imports.keys().copied().collect();
        imports.retain(|_, targets| targets.iter().any(|target| left.contains(&**target)));
        if imports.len() == left.len() {
            break;
        }
    }
    assert!(imports.is_empty(), "these are in a cycle, or import one: {:?}", imports.keys());
}

#[test]
fn no_module_has_a_static() {
    let item = Regex::new(r"(?m)^\s*(pub\S* )?static ").unwrap();
    for (module, text) in modules() {
        assert!(!item.is_match(&text), "{module:?}");
    }
}
