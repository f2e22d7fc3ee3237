//! Attributes for the tests that `cargo test` leaves out. Each replaces `#[test]` and `#[ignore]`.
//!
//! Test runners can select by name, but not by the reason of an `#[ignore]`. So these attributes
//! put the reason at the end of the name:
//!
//! | attribute on `fn example` | name of the test |
//! |---|---|
//! | `#[test_kind::slow]` | `example::slow` |
//! | `#[test_kind::needs(gdb, go)]` | `example::needs_gdb_and_go` |
//! | `#[test_kind::program]` | `example::program` |

use proc_macro::{TokenStream, TokenTree};

/// A test that takes several seconds, and needs only the tools that the README lists.
#[proc_macro_attribute]
pub fn slow(arguments: TokenStream, function: TokenStream) -> TokenStream {
    assert!(arguments.is_empty(), "`slow` takes no arguments");
    ignored_test(function, "slow", "slow")
}

/// A test that needs further tools or servers. `.ci/jobs/tool-tests` must install them.
#[proc_macro_attribute]
pub fn needs(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let tools = identifiers(arguments).join(" and ");
    assert!(!tools.is_empty(), "name the tools, as in `needs(gdb, go)`");
    let reason = format!("needs {tools}");
    ignored_test(function, &reason.replace(' ', "_"), &reason)
}

/// A program inside a test executable, which other tests or a person start. CI does not run it.
#[proc_macro_attribute]
pub fn program(arguments: TokenStream, function: TokenStream) -> TokenStream {
    assert!(arguments.is_empty(), "`program` takes no arguments");
    ignored_test(function, "program", "a program, not a test")
}

/// Adds a module with the function's name, whose only test calls the function.
fn ignored_test(function: TokenStream, kind: &str, reason: &str) -> TokenStream {
    let words = identifiers(function.clone());
    let name = words.iter().skip_while(|word| *word != "fn").nth(1).expect("expected a function");
    let module = format!(
        "#[cfg(test)]
        mod {name} {{
            #[test]
            #[ignore = {reason:?}]
            fn {kind}() -> impl ::std::process::Termination {{
                super::{name}()
            }}
        }}"
    );
    // The function stays as it is, so that errors, panics and snapshots keep its place and name.
    [parse("#[cfg(test)]"), function, parse(&module)].into_iter().collect()
}

/// The identifiers and keywords that are outside of any brackets.
fn identifiers(tokens: TokenStream) -> Vec<String> {
    let identifiers = tokens.into_iter().filter(|token| matches!(token, TokenTree::Ident(_)));
    identifiers.map(|identifier| identifier.to_string()).collect()
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("the generated code is valid")
}
