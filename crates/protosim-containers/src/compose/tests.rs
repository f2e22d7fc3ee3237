//! Compares the reading of a project with that of Docker Compose.
//!
//! `tests/config.yaml` has no short forms, variables or other files. Compose 5.5 has written it:
//!
//! ```sh
//! cd tests/project && docker compose config | sed "s|${PWD%/*}|.|" >../config.yaml
//! ```

use std::path::Path;

use super::{Project, Variables, find_files};

#[test]
fn project_means_what_compose_says() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let directory = tests.join("project");
    let files: Vec<_> = find_files(&directory).iter().map(|name| directory.join(name)).collect();
    let mut own = Project::load(&files, &Variables::new(), &[], None).unwrap();
    let mut reference =
        Project::load(&[tests.join("config.yaml")], &Variables::new(), &["*".to_owned()], None)
            .unwrap();
    assert_eq!((&*own.name, own.services.len(), reference.services.len()), ("shop", 5, 5));
    for project in [&mut own, &mut reference] {
        project.services.sort_by_key(|(name, _)| name.clone());
    }
    for (own, reference) in own.services.iter().zip(&reference.services) {
        assert_eq!(format!("{own:?}"), format!("{reference:?}"));
    }
}
