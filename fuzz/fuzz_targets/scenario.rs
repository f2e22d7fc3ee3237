//! Parses arbitrary bytes as a scenario. Each error has a place, and each scenario survives a file.
//!
//! Seeds: `mkdir -p corpus/scenario && find ../scenarios -name '*.json' -exec cp {}
//! corpus/scenario \;`
#![no_main]

use libfuzzer_sys::fuzz_target;
use protosim_harness::report::sentences;
use protosim_harness::scenario::file;
use vsr_sim::cluster::service::AnyService;

fuzz_target!(|input: &[u8]| {
    let Ok(text) = protosim_files::decode(input) else { return };
    match file::parse(&text, &vsr_sim::system(AnyService::default())) {
        Ok(scenario) => {
            let written = file::text_of(&scenario);
            assert_eq!(vsr_sim::scenario::parse(&written), Ok(scenario.typed()), "{written}");
            assert!(!sentences::scenario(&scenario).is_empty());
        }
        Err(errors) => {
            let lines = text.split('\n').count();
            assert!(!errors.is_empty());
            for error in errors {
                assert!((1..=lines).contains(&error.line) && error.column >= 1, "{error}");
                assert!(!error.message.is_empty());
            }
        }
    }
});
