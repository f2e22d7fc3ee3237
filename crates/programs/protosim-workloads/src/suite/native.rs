//! The command lines with which a user runs some tests of a suite, in some order.

use std::path::Path;

use protosim_cluster::config::Reordering;
use protosim_cluster::scenario::Order;
use protosim_engine::command::argument;
use serde::{Deserialize, Serialize};

use super::harness::{Harness, UNSTABLE_OPTIONS};

/// The options of pytest whose next word may be an existing path.
const PYTEST_PATH_OPTIONS: &str = "-c -k -m -p --basetemp --confcutdir --config-file --cov \
    --cov-config --deselect --ignore --junit-xml --junitxml --rootdir";

/// A test runner that can change the order of its tests, with the words of its command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum NativeRunner {
    /// pytest.
    Pytest(Vec<String>),
    /// `python -m unittest`.
    Unittest(Vec<String>),
    /// A module that calls `unittest.main()`.
    UnittestMain {
        /// The command, up to the name of the module.
        words: Vec<String>,
        /// Whether further arguments follow, which the module may need or may take for tests.
        has_own_arguments: bool,
    },
    /// Django's `manage.py test`.
    Django {
        /// The command, up to and including `test`.
        words: Vec<String>,
        /// The command's further options and labels.
        options: Vec<String>,
    },
    /// `go test`.
    Go(Vec<String>),
    /// An executable with GoogleTest.
    GoogleTest(Vec<String>),
    /// `cargo test`.
    Cargo(Vec<String>),
    /// A runner for Node.js. The last word is its option for a pattern of titles. `None` if the
    /// command has no place for that.
    Node(Option<Vec<String>>),
    /// Maven.
    Maven(Vec<String>),
    /// A runner for Java whose command has no place for a filter.
    Unfiltered,
}

impl NativeRunner {
    pub(super) const fn reordering(&self) -> Reordering {
        match self {
            Self::Pytest(_)
            | Self::Unittest(_)
            | Self::UnittestMain { .. }
            | Self::Django { .. } => Reordering::Listed,
            Self::Go(_) | Self::GoogleTest(_) => Reordering::Shuffled,
            Self::Cargo(_) => Reordering::Reshuffled,
            Self::Node(_) | Self::Maven(_) | Self::Unfiltered => Reordering::Grouped,
        }
    }

    pub(super) const fn is_python(&self) -> bool {
        matches!(
            self,
            Self::Pytest(_) | Self::Unittest(_) | Self::UnittestMain { .. } | Self::Django { .. }
        )
    }

    /// The command for an order whose names have no prefix. `None` if the runner would not find
    /// them.
    pub(super) fn command(&self, order: &Order) -> Option<String> {
        let words = match self {
            Self::Pytest(words) => pytest(words, order, &|path| Path::new(path).exists())?,
            Self::Unittest(words) => unittest(words, order)?,
            Self::Unfiltered
            | Self::Node(None)
            | Self::UnittestMain { has_own_arguments: true, .. } => return None,
            Self::UnittestMain { words, .. } => unittest_main(words, order)?,
            Self::Django { words, options } => django(words, options, order)?,
            Self::Go(words) => go(words, order),
            Self::GoogleTest(words) => {
                let mut words = words.clone();
                Harness::GoogleTest.reorder(&mut words, order);
                words
            }
            Self::Cargo(words) => cargo(words, order),
            Self::Node(Some(words)) => [words, &[title_pattern(only_test(order)?)?][..]].concat(),
            Self::Maven(words) => {
                // The other modules lack this test.
                let lenient = "-Dsurefire.failIfNoSpecifiedTests=false".to_owned();
                [words, &[format!("-Dtest={}", only_test(order)?), lenient][..]].concat()
            }
        };
        Some(Vec::from_iter(words.iter().map(|word| argument(word.as_ref()))).join(" "))
    }
}

/// The names of the tests, each as often as it runs.
pub(super) fn sequence(order: &Order) -> Vec<String> {
    let times = if order.twice { 2 } else { 1 };
    order.tests.iter().flat_map(|test| std::iter::repeat_n(test.clone(), times)).collect()
}

fn pytest(words: &[String], order: &Order, exists: &dyn Fn(&str) -> bool) -> Option<Vec<String>> {
    let names_file = |word: &str| exists(word.split("::").next().unwrap_or(word));
    // It runs a test only once, however often that is named. And names begin at its root directory,
    // which may not be the current one.
    if order.twice || !order.tests.iter().all(|test| names_file(test)) {
        return None;
    }
    let is_program = |word: &String| super::pytest::is_named_in(std::slice::from_ref(word));
    let program = words.iter().position(is_program)?;
    let mut command = words[..=program].to_vec();
    for pair in words[program..].windows(2) {
        let is_value = PYTEST_PATH_OPTIONS.split(' ').any(|option| option == pair[0]);
        if is_value || !names_file(&pair[1]) {
            command.push(pair[1].clone());
        }
    }
    if words.iter().any(|word| word.starts_with("-n") || word.starts_with("--numprocesses")) {
        command.push("-n0".to_owned());
    }
    command.extend_from_slice(&order.tests);
    Some(command)
}

fn unittest(words: &[String], order: &Order) -> Option<Vec<String>> {
    let module = words.iter().position(|word| word == "unittest")?;
    // Discovery in another directory also imports the tests from there.
    let options = &words[module + 1..];
    let mut operands = options.iter().filter(|word| !word.starts_with('-'));
    if operands.next().is_some_and(|word| word == "discover") && operands.next().is_some() {
        return None;
    }
    Some([&words[..=module], &sequence(order)].concat())
}

/// Such a module finds only its own tests, by their names within it.
fn unittest_main(words: &[String], order: &Order) -> Option<Vec<String>> {
    let mut command = words.to_vec();
    for test in sequence(order) {
        command.push(test.strip_prefix("__main__.")?.to_owned());
    }
    Some(command)
}

/// Django drops a repeated label. Without `=`, the value of an option looks like a label.
fn django(words: &[String], options: &[String], order: &Order) -> Option<Vec<String>> {
    let may_take_value = |pair: &[String]| {
        pair[0].starts_with('-') && !pair[0].contains('=') && !pair[1].starts_with('-')
    };
    if order.twice || options.windows(2).any(may_take_value) {
        return None;
    }
    let kept = Vec::from_iter(options.iter().filter(|word| word.starts_with('-')).cloned());
    Some([words, &order.tests, &kept].concat())
}

fn go(words: &[String], order: &Order) -> Vec<String> {
    let mut options = vec![format!("-run=^({})$", order.tests.join("|"))];
    options.extend(order.shuffle.map(|seed| format!("-shuffle={seed}")));
    // Any count also turns off the cache of results.
    options.push(format!("-count={}", if order.twice { 2 } else { 1 }));
    // The last value of an option wins.
    let end = words.iter().position(|word| word == "-args").unwrap_or(words.len());
    [&words[..end], &options, &words[end..]].concat()
}

fn cargo(words: &[String], order: &Order) -> Vec<String> {
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let mut options = vec!["--".to_owned()];
    options.extend(words.iter().skip(end + 1).cloned());
    Harness::Libtest.reorder(&mut options, order);
    let mut command = Vec::new();
    if order.shuffle.is_some() {
        command = vec!["env".to_owned(), format!("{UNSTABLE_OPTIONS}=1")];
    }
    [&command, &words[..end], &options].concat()
}

/// For runners whose command line cannot choose an order.
fn only_test(order: &Order) -> Option<&str> {
    let [test] = &order.tests[..] else { return None };
    // Plugins number namesakes, which no filter tells apart.
    if test.rsplit_once(['#', '~']).is_some_and(|(_, number)| number.parse::<u32>().is_ok()) {
        return None;
    }
    Some(test)
}

/// Runners match the titles without their file, and join them with spaces. A title may also contain
/// our separator.
fn title_pattern(test: &str) -> Option<String> {
    let (_file, titles) = test.split_once(" > ")?;
    Some(format!("^ ?{}$", regex::escape(titles).replace(" > ", " (> )?")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn pytest_keeps_its_options_and_loses_its_paths() {
        let exists = |path: &str| ["t", "t/a.py", "tox.ini"].contains(&path);
        let command = |line, tests| pytest(&words(line), &Order::of(words(tests)), &exists);
        assert_eq!(
            command("uv run pytest -q t -c tox.ini -n 2 t/a.py::z", "t/a.py::y t/a.py::x"),
            Some(words("uv run pytest -q -c tox.ini -n 2 -n0 t/a.py::y t/a.py::x"))
        );
        assert_eq!(command("pytest", "parent/t/a.py::x"), None);
    }

    #[test]
    fn unittest_has_no_command_for_tests_that_it_imports_from_elsewhere() {
        let order = Order { twice: true, ..Order::of(words("a.A.x")) };
        let command = |line| unittest(&words(line), &order);
        let expected = words("python -m unittest a.A.x a.A.x");
        assert_eq!(command("python -m unittest discover -v"), Some(expected));
        assert_eq!(command("python -m unittest discover -s tests"), None);
    }

    #[test]
    fn options_of_go_precede_those_of_its_tests() {
        let order = Order { shuffle: Some(7), ..Order::of(words("TestA TestB")) };
        assert_eq!(
            go(&words("go test ./... -args -x"), &order),
            words("go test ./... -run=^(TestA|TestB)$ -shuffle=7 -count=1 -args -x")
        );
    }
}
