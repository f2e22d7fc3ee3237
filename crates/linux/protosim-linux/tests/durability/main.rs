//! A small log with six honest mistakes: the simulated disk must find each, and pass it without
//! them.
//!
//! `durability sweep SEEDS` runs more seeds of the correct log.

#![cfg_attr(not(native), expect(unused, reason = "programs cannot run on this system"))]

#[cfg(native)]
mod log;
#[cfg(native)]
mod sweep;

#[cfg(not(native))]
fn main() {}

#[cfg(native)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    use libtest_mimic::{Arguments, Trial};
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [command, mistake] if command == "serve" => {
            let is_named = |it: &log::Mistake| format!("{:?}", Some(it)) == *mistake;
            Ok(log::serve(log::MISTAKES.into_iter().find(is_named))?)
        }
        [command, seeds] if command == "sweep" => Ok(sweep::passes(seeds.parse()?)?),
        _ => {
            let finds = |it| Trial::test(format!("finds_{it:?}"), move || Ok(sweep::finds(it)?));
            let passes = Trial::test("correct_log_passes", || {
                Ok(sweep::passes(test_effort::quick_or_full(15, 50))?)
            });
            let trials = log::MISTAKES.into_iter().map(finds).chain([passes]).collect();
            libtest_mimic::run(&Arguments::from_args(), trials).exit()
        }
    }
}
