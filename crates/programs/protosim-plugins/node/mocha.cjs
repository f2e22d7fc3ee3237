// Mocha loads this file through its option `--require`, in the process that runs the tests.

"use strict";

const { unsupported } = require("./channel.cjs");
const { runningPackage } = require("./package.cjs");
const { hasMethods, wrap } = require("./patch.cjs");
const { removeMochaOptions, silenceChildren } = require("./register.cjs");
const reporter = require("./reporter.cjs");

// A test that a hook adds later cannot run without that hook, and so counts as a part of its group.
const declared = new WeakSet();

// For each runner, whether a title passes `--grep`, `--fgrep` and `--invert`.
const titleFilters = new WeakMap();

function install() {
  silenceChildren();
  removeMochaOptions();
  const { directory, version } = runningPackage("mocha");
  const { Runner, Suite, Test } = require(directory);
  const isSupported =
    hasMethods(Runner?.prototype, ["grep", "on", "run"]) &&
    hasMethods(Suite?.prototype, ["bail"]) &&
    hasMethods(Test?.prototype, ["fullTitle", "isPending", "retries"]);
  if (!isSupported) {
    unsupported("Mocha", version);
    return;
  }

  // Suites and tests can ask for these themselves. Without an argument, they are getters.
  wrap(Suite.prototype, "bail", (bail, ...args) => (args.length > 0 ? bail(false) : false));
  wrap(Test.prototype, "retries", (retries, ...args) => (args.length > 0 ? retries(0) : 0));

  wrap(Runner.prototype, "grep", function (grep, pattern, invert) {
    titleFilters.set(this, (title) => pattern.test(title) !== Boolean(invert));
    return grep(pattern, invert);
  });
  // Mocha has only one reporter, which must stay the user's. Any later runner belongs to a test.
  let isListening = false;
  wrap(Runner.prototype, "run", function (run, ...args) {
    if (!isListening) listen(this);
    isListening = true;
    return run(...args);
  });
}

/** Subscribes to the events that Mocha offers to reporters. */
function listen(runner) {
  // Mocha 5 applies `--bail` before it loads this file.
  runner.suite.bail(false);

  // `test end` precedes the `afterEach` hooks, so a test lasts until something else begins.
  let current = null;
  function finishCurrent() {
    reporter.finish({ skipped: current?.isPending() });
    current = null;
  }

  // By now, Mocha has applied `only`.
  runner.on("start", () => select(runner.suite, titleFilters.get(runner) ?? (() => true)));
  runner.on("test", (test) => {
    finishCurrent();
    current = test;
    if (declared.has(test)) reporter.start(test, fileOf(test), titlesOf(test));
  });
  runner.on("hook", (hook) => {
    if (hook.title.startsWith('"after all"')) finishCurrent();
  });
  for (const event of ["suite", "suite end", "end"]) runner.on(event, finishCurrent);
  runner.on("fail", (runnable, error) => {
    reporter.fail(fileOf(runnable), titlesOf(runnable.parent), [error]);
  });
}

/** Sorts the tests, and removes the unwanted ones. A suite without any runs no hooks. */
function select(suite, passesFilter) {
  for (const children of [suite.tests, suite.suites]) {
    reporter.collected()?.sort(children, (node) => reporter.nameOf(fileOf(node), titlesOf(node)));
  }
  suite.tests = suite.tests.filter((test) => {
    if (!passesFilter(test.fullTitle())) return false;
    if (test.isPending()) return reporter.runsAll();
    declared.add(test);
    return reporter.wants(test, fileOf(test), titlesOf(test));
  });
  for (const child of suite.suites) select(child, passesFilter);
}

function titlesOf(node) {
  return node?.parent ? [...titlesOf(node.parent), node.title] : [];
}

/** Root hooks belong to no file. */
function fileOf(node) {
  return node ? node.file || fileOf(node.parent) : process.cwd();
}

install();
