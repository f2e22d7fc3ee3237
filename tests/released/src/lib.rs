//! Type-checks the released programs that no test runs. See the README of this directory.
//!
//! Nothing here is public or called, so the compiler generates no code for it.

#[cfg(not(test))]
#[allow(warnings, clippy::all, clippy::restriction, reason = "released programs are never edited")]
#[rustfmt::skip]
#[path = "../0.2.0/programs"]
mod v0_2_0 {
    mod protocol_reference;
    mod service_reference;

    mod examples {
        mod lists;
        mod lock;
        mod pair;
        mod register;
        mod upgrade;
    }
}
