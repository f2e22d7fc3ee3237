//! Joins the files of a Compose project into one YAML tree.
//!
//! Each file is interpolated first. It then overrides the files that it includes, its services
//! inherit from those that they extend, and the result overrides the earlier files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::limits::{self, COUNT_MAX, DEPTH_MAX, MEMORY_BYTES_MAX};
use super::merge::{Kind, Removals, merge, remove_repeats};
use super::variables::{self, Variables};
use super::yaml::{self, Node, Value};
use super::{canonical, env_file};
use crate::{Diagnostic, Result};

/// A YAML document whose services have their canonical form.
struct Document {
    root: Node,
    removals: Removals,
}

/// Where a file is read.
struct Context<'a> {
    /// The variables of the project that the file belongs to.
    variables: &'a Variables,
    /// The files that `extends` has named in that project.
    bases: BTreeMap<PathBuf, Rc<Document>>,
}

#[derive(Default)]
pub(super) struct Loader {
    /// The Compose files that were read, and the environment files that they may depend on.
    pub(super) files: BTreeSet<PathBuf>,
    documents: usize,
    /// The memory that all documents and inherited services have taken, in bytes.
    size: usize,
    /// The number of `include` items that lead to the current file.
    depth: usize,
}

impl Loader {
    /// The merged tree of files whose relative paths start at `directory`.
    pub(super) fn load(
        &mut self,
        files: &[PathBuf],
        directory: &Path,
        variables: &Variables,
    ) -> Result<Node> {
        let mut context = Context { variables, bases: BTreeMap::new() };
        let mut all = Node::default();
        for file in files {
            for mut document in self.read(file, directory, variables)? {
                self.add_includes(&mut document, variables)?;
                self.add_inherited(&mut document, &mut context)?;
                document.removals.apply(&mut all);
                merge(&mut all, document.root, Kind::Document);
            }
        }
        remove_repeats(&mut all, Kind::Document);
        add_default_contexts(&mut all);
        Ok(all)
    }

    fn read(
        &mut self,
        file: &Path,
        directory: &Path,
        variables: &Variables,
    ) -> Result<Vec<Document>> {
        self.files.extend([file.to_owned(), directory.join(".env")]);
        let mut documents = Vec::new();
        let roots = yaml::read(file, directory)?;
        // An empty file counts too.
        self.documents += roots.len().max(1);
        if self.documents > COUNT_MAX {
            let error = limits::exceeded("the number of YAML documents", COUNT_MAX);
            return Err(error.within(file.display()).hint("include each file only once"));
        }
        for mut root in roots {
            // Fails unless the document is a mapping.
            root.map()?;
            let removals = Removals::take_from(&mut root);
            variables::interpolate(&mut root, variables)?;
            for service in services_mut(&mut root) {
                canonical::convert(service, variables)?;
            }
            self.account_for(&root)?;
            documents.push(Document { root, removals });
        }
        Ok(documents)
    }

    fn account_for(&mut self, tree: &Node) -> Result<()> {
        self.size += tree.size();
        if self.size > MEMORY_BYTES_MAX {
            let subject = "with `include` and `extends`, the project";
            return Err(tree.location.locate(limits::exceeded_bytes(subject, MEMORY_BYTES_MAX)));
        }
        Ok(())
    }

    /// Of two included files that define the same key, the earlier one wins.
    fn add_includes(&mut self, document: &mut Document, variables: &Variables) -> Result<()> {
        let mut projects = Vec::new();
        for item in document.root.list("include") {
            projects.push(self.include(item, variables)?);
        }
        let mut all = Node::default();
        for project in projects.into_iter().rev() {
            merge(&mut all, project, Kind::Document);
        }
        document.removals.apply(&mut all);
        all.location = document.root.location.clone();
        merge(&mut all, std::mem::take(&mut document.root), Kind::Document);
        document.root = all;
        Ok(())
    }

    /// Loads an item of `include`, which is a project with its own directory and `.env`.
    fn include(&mut self, item: &Node, variables: &Variables) -> Result<Node> {
        if self.depth == DEPTH_MAX {
            return Err(item.location.locate(endless_chain("include")));
        }

        let paths = |nodes: &[Node]| nodes.iter().map(existing_file).collect::<Result<Vec<_>>>();
        let files = paths(item.get("path").unwrap_or(item).items())?;
        let first = files.first().ok_or_else(|| item.error("expected a path"))?;
        let directory =
            item.read("project_directory", Node::path)?.unwrap_or_else(|| parent(first).to_owned());
        let env_files = paths(item.list("env_file"))?;
        let variables = env_file::with_files(variables, &env_files, &directory)?;
        self.files.extend(env_files);

        self.depth += 1;
        let mut project = self.load(&files, &directory, &variables)?;
        self.depth -= 1;
        normalize_env_files(&mut project);
        Ok(project)
    }

    fn add_inherited(&mut self, document: &mut Document, context: &mut Context<'_>) -> Result<()> {
        let mut complete = Vec::new();
        for name in document.root.table("services")?.keys() {
            complete.push(self.extend(name, document, context, 0)?);
        }
        for (service, complete) in services_mut(&mut document.root).zip(complete) {
            *service = complete;
        }
        Ok(())
    }

    /// A service of a document, with all that it inherits.
    fn extend(
        &mut self,
        name: &str,
        document: &Document,
        context: &mut Context<'_>,
        depth: usize,
    ) -> Result<Node> {
        let own = &document.root.table("services")?[name];
        if depth > 0 {
            self.account_for(own)?;
        }
        let Some(extends) = own.get("extends") else { return Ok(own.clone()) };
        if depth == DEPTH_MAX {
            return Err(extends.location.locate(endless_chain("extends")));
        }

        let file = extends.read("file", existing_file)?;
        let other = file.map(|file| self.base_file(file, context)).transpose()?;
        let source = other.as_deref().unwrap_or(document);
        let base = extends.get("service").unwrap_or(extends).text()?;
        if !source.root.table("services")?.contains_key(base) {
            return Err(extends.error(format!("there is no service `{base}`")));
        }

        let mut all = self.extend(base, source, context, depth + 1)?;
        if let Some(removals) = document.removals.below("services").and_then(|all| all.below(name))
        {
            removals.apply(&mut all);
        }
        merge(&mut all, own.clone(), Kind::Service);
        if let Value::Map(map) = &mut all.value {
            map.remove("extends");
        }
        Ok(own.with_value(all.value))
    }

    /// Reads the `file` of an `extends`. Compose ignores its `include`.
    fn base_file(&mut self, file: PathBuf, context: &mut Context<'_>) -> Result<Rc<Document>> {
        if let Some(known) = context.bases.get(&file) {
            return Ok(Rc::clone(known));
        }
        let mut all = Document { root: Node::default(), removals: Removals::default() };
        for Document { root, removals } in self.read(&file, parent(&file), context.variables)? {
            removals.apply(&mut all.root);
            merge(&mut all.root, root, Kind::Document);
            all.removals = removals;
        }
        normalize_env_files(&mut all.root);
        Ok(Rc::clone(context.bases.entry(file).or_insert_with(|| Rc::new(all))))
    }
}

pub(super) fn parent(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

fn services_mut(document: &mut Node) -> impl Iterator<Item = &mut Node> {
    let services = document.get_mut("services").into_iter();
    services.flat_map(Node::entries_mut).map(|(_, service)| service)
}

/// A `build` without a context uses the directory of its project, even if the section is inherited
/// from a file elsewhere.
fn add_default_contexts(project: &mut Node) {
    let context = project.with_text(".");
    for build in services_mut(project).filter_map(|service| service.get_mut("build")) {
        if build.get("context").is_none()
            && let Value::Map(map) = &mut build.value
        {
            map.insert("context".to_owned(), context.clone());
        }
    }
}

/// Compose resolves the paths of an included or extended file before it looks for repeated ones.
fn normalize_env_files(document: &mut Node) {
    for list in services_mut(document).filter_map(|service| service.get_mut("env_file")) {
        let Value::List(items) = &mut list.value else { continue };
        for item in items {
            let path = if item.as_text().is_some() { Some(item) } else { item.get_mut("path") };
            if let Some(Node { value: Value::Text(text), .. }) = path
                && let Some(rest) =
                    text.strip_prefix("./").filter(|rest| !rest.starts_with(['/', '~']))
            {
                *text = rest.to_owned();
            }
        }
    }
}

fn existing_file(node: &Node) -> Result<PathBuf> {
    let path = node.path()?;
    if !path.exists() {
        return Err(node.error("there is no such local file"));
    }
    Ok(path)
}

fn endless_chain(key: &str) -> Diagnostic {
    Diagnostic::new(format!("this `{key}` is in a cycle, or in a chain of more than {DEPTH_MAX}"))
}
