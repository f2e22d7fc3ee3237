"""Runs `unittest`, reports each test to protosim, and lets it choose which ones run.

The arguments are those that Python would have got: `-m unittest ...`, or else `-m MODULE ...` or
`SCRIPT ...` for a module that calls `unittest.main()`. With `--django` before them, that module runs Django's
command `test` instead.
"""

import builtins
import gc
import os
import sys
import unittest
from collections import Counter
from copy import copy
from importlib.machinery import PathFinder, SourceFileLoader
from importlib.util import find_spec, module_from_spec
from types import ModuleType

import protosim_reporter as reporter

VERSION = sys.version.split()[0]

# The exit code with which Python 3.12 and later report that no test has run.
NO_TESTS = 5

# By `id`, because a class that two modules import yields tests that are equal.
names = {}
listed_names = {}
occurrences = Counter()

has_run_program = False
is_program_running = False


def unique_name(test):
    name = test.id()
    occurrences[name] += 1
    return name if occurrences[name] == 1 else f"{name} #{occurrences[name]}"


def start(test):
    """Returns whether the test must run."""
    name = listed_names.pop(id(test), None) or unique_name(test)
    module = sys.modules.get(type(test).__module__)
    runs = reporter.started(name, getattr(module, "__file__", None))
    if runs:
        names[id(test)] = name
    return runs


def skip_to_first_test(suite):
    """Removes the skipped tests, so that their classes are not set up. Returns whether any is left."""
    for index, test in enumerate(suite):
        is_suite = isinstance(test, unittest.BaseTestSuite)
        if skip_to_first_test(test) if is_suite else start(test):
            del suite._tests[:index]
            return True
    suite._tests.clear()
    return False


def flatten(suite):
    for test in suite:
        if isinstance(test, unittest.BaseTestSuite):
            yield from flatten(test)
        else:
            yield test


def reorder(suite):
    """Returns a suite of the listed tests. One that runs twice gets a second instance."""
    tests = {unique_name(test): test for test in flatten(suite)}
    ordered = unittest.TestSuite()
    seen = set()
    for name in reporter.listed_tests():
        if name in tests:
            test = copy(tests[name]) if name in seen else tests[name]
            if name in seen:
                test._cleanups = []
            seen.add(name)
            listed_names[id(test)] = name
            ordered.addTest(test)
    return ordered


class Result(unittest.TextTestResult):
    current = None

    def startTest(self, test):
        if id(test) not in names:
            self.abandon_first_test()
            start(test)
        self.current = names.pop(id(test))
        self.event = "passed"
        self.text = ""
        super().startTest(test)
        reporter.ready(self.current)

    def stopTest(self, test):
        super().stopTest(test)
        if self.current is not None:
            reporter.finished(self.event, self.current, self.text)
        self.current = None

    def stopTestRun(self):
        super().stopTestRun()
        self.abandon_first_test()

    def abandon_first_test(self):
        """It has started before the setup of its class, which may have failed or skipped it."""
        while names:
            reporter.finished("skipped", names.popitem()[1])

    def fail(self, test, text):
        if self.current is None:
            reporter.finished("failed", test.id(), text)
        elif self.event != "failed":
            self.event = "failed"
            self.text = text

    def addError(self, test, error):
        super().addError(test, error)
        self.fail(test, self.errors[-1][1])

    def addFailure(self, test, error):
        super().addFailure(test, error)
        self.fail(test, self.failures[-1][1])

    def addSubTest(self, test, subtest, error):
        super().addSubTest(test, subtest, error)
        if error is not None:
            is_failure = issubclass(error[0], test.failureException)
            self.fail(test, (self.failures if is_failure else self.errors)[-1][1])

    def addUnexpectedSuccess(self, test):
        super().addUnexpectedSuccess(test)
        self.fail(test, "unexpected success")

    def addSkip(self, test, reason):
        super().addSkip(test, reason)
        is_subtest = hasattr(test, "test_case")
        if self.current is not None and self.event == "passed" and not is_subtest:
            self.event = "skipped"


class Runner(unittest.TextTestRunner):
    resultclass = Result

    def arrange(self, suite):
        """Restores what the runner guarantees about the order of its tests."""
        return suite

    def run(self, suite):
        # A broken test must not hide the later ones.
        self.failfast = False
        # Otherwise each run would inherit a collection that is nearly due.
        gc.collect()
        if reporter.collected():
            suite = self.arrange(reorder(suite))
        else:
            skip_to_first_test(suite)
        with reporter.watching_threads():
            return super().run(suite)


class Program(unittest.TestProgram):
    """Takes the place of `unittest.main`."""

    def runTests(self):
        global has_run_program, is_program_running
        # Such a call comes from a test, which may expect its failures.
        if is_program_running:
            return super().runTests()
        if has_run_program:
            reporter.greet("hello", "unittest", VERSION)
        has_run_program = is_program_running = True
        try:
            self.run_with_plugin()
        finally:
            is_program_running = False

    def run_with_plugin(self):
        has_own_runner = self.testRunner not in (None, unittest.TextTestRunner)
        if has_own_runner or not hasattr(unittest.TestSuite(), "_tests"):
            reporter.greet("unsupported", "unittest", VERSION)
            return super().runTests()

        self.testRunner = Runner
        try:
            super().runTests()
        except SystemExit as error:
            # The simulator gives such a run no verdict, which is more accurate than a failure.
            if error.code == NO_TESTS:
                sys.exit(0)
            raise


class DjangoHook:
    """Patches Django's runner when the project imports it. Its settings may not be ready any earlier."""

    @staticmethod
    def find_spec(name, path=None, target=None):
        if name != "django.test.runner":
            return None
        spec = PathFinder.find_spec(name, path)
        execute = spec.loader.exec_module

        def execute_and_patch(module):
            execute(module)
            patch_django(module.DiscoverRunner)

        spec.loader.exec_module = execute_and_patch
        return spec


def patch_django(discover_runner):
    original_init = discover_runner.__init__

    def init(self, *arguments, **options):
        original_init(self, *arguments, **options)
        if self.parallel > 1:
            reporter.greet("serialized", "unittest", VERSION)
        self.parallel = 1

    def run_suite(self, suite, **_):
        global has_run_program
        has_run_program = True
        runner = Runner(**{**self.get_test_runner_kwargs(), "resultclass": Result})

        # Tests that roll back come before those that empty the database.
        def rank(test):
            ranks = [isinstance(test, kind) for kind in self.reorder_by]
            return ranks.index(True) if any(ranks) else len(ranks)

        runner.arrange = lambda tests: unittest.TestSuite(sorted(tests, key=rank))
        return runner.run(suite)

    discover_runner.__init__ = init
    discover_runner.run_suite = run_suite


def load_script(path):
    """The module and the code of a script, as `python SCRIPT` prepares them."""
    # A script imports from its own directory, and not from the current one.
    if not getattr(sys.flags, "safe_path", False):
        sys.path[0] = os.path.dirname(os.path.realpath(path))
    module = ModuleType("__main__")
    module.__file__ = os.path.abspath(path)
    module.__loader__ = SourceFileLoader("__main__", module.__file__)
    source = module.__loader__.get_data(module.__file__)
    return module, module.__loader__.source_to_code(source, module.__file__)


def load_module(name):
    """The module and its code, as `python -m NAME` prepares them."""
    spec = find_spec(name)
    if spec.submodule_search_locations is not None:
        return load_module(f"{name}.__main__")
    module = module_from_spec(spec)
    module.__name__ = "__main__"
    sys.argv[0] = spec.origin
    return module, spec.loader.get_code(name)


def run_as_main(module, code):
    """Unlike `runpy`, this leaves `__builtins__` and `sys.argv` as Python would set them."""
    module.__builtins__ = builtins
    sys.modules["__main__"] = module
    try:
        exec(code, vars(module))
    except SystemExit:
        give_up_without_program()
        raise
    give_up_without_program()


def give_up_without_program():
    """The command may not reach its call of `unittest.main()`, or may replace the runner of Django."""
    if not has_run_program:
        reporter.greet("unsupported", "unittest", VERSION)


def main():
    reporter.greet("hello", "unittest", VERSION)
    if sys.argv[1] == "--django":
        del sys.argv[1]
        sys.meta_path.insert(0, DjangoHook)
    else:
        unittest.main = Program
    if sys.argv[1:3] == ["-m", "unittest"]:
        sys.argv = ["python -m unittest", *sys.argv[3:]]
        Program(module=None)
    elif sys.argv[1] == "-m":
        del sys.argv[:2]
        run_as_main(*load_module(sys.argv[0]))
    else:
        del sys.argv[0]
        run_as_main(*load_script(sys.argv[0]))


if __name__ == "__main__":
    main()
