//! Suggests `--service` for the databases and brokers that a project declares for its own CI.

use std::path::Path;

use protosim_config::KnownService;
use protosim_containers::compose::{DeclaredService, declared_services};
use protosim_engine::command::argument;
use protosim_harness::report::effects::Row;

/// One hint with all options that the first file with any known service calls for.
pub(super) fn hint(project: &Path) -> Option<Row> {
    let mut source = None;
    let mut services = Vec::<KnownService>::new();
    for DeclaredService { file, image, environment, ports } in declared_services(project) {
        let published = |port| ports.get(&port).copied();
        let Some(service) = KnownService::of_container(&image, &environment, published) else {
            continue;
        };
        // The jobs of a workflow often repeat a service, or try several versions of it.
        let is_new = services.iter().all(|other| other.port() != service.port());
        if *source.get_or_insert_with(|| file.clone()) == file && is_new {
            services.push(service);
        }
    }

    let titles = Vec::from_iter(services.iter().map(KnownService::title)).join(" and ");
    let options = services
        .iter()
        .map(|service| format!("--service {}", argument(service.to_string().as_ref())));
    let options = Vec::from_iter(options).join(" ");
    let text =
        format!("{} starts {titles}. If your tests need that, add `{options}`", source?.display());
    Some(("hint", text))
}
