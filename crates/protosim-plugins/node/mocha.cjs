// Mocha.

"use strict";

const { afterLoad, wrap } = require("./patch.cjs");
const reporter = require("./reporter.cjs");

const FORCED_OPTIONS = { bail: false, failZero: false, parallel: false, watch: false };

// A test that a hook adds later cannot run without that hook, and so counts as a part of its group.
const declared = new WeakSet();

function install(silenceChildren) {
  afterLoad(/\/mocha\/lib\/cli\/run\.js$/, ({ exports }) => {
    wrap(exports, "handler", (handler, options) => handler(Object.assign(options, FORCED_OPTIONS)));
  });
  afterLoad(/\/mocha\/lib\/mocha\.js$/, ({ exports }) => {
    hookRunner(exports);
    // No earlier: given options for Node.js, `mocha` leaves the tests to a child process.
    wrap(exports.prototype, "ui", (ui, ...args) => {
      silenceChildren();
      return ui(...args);
    });
  });
}

function hookRunner({ Runner, Suite, Test }) {
  // Suites and tests can ask for these themselves. Without an argument, they are getters.
  wrap(Suite.prototype, "bail", (bail, ...args) => (args.length > 0 ? bail(false) : false));
  wrap(Test.prototype, "retries", (retries, ...args) => (args.length > 0 ? retries(0) : 0));

  wrap(Runner.prototype, "runSuite", function (runSuite, suite, done) {
    // By now, Mocha has applied `only`.
    if (suite === this.suite) select(this, suite);
    return runSuite(suite, done);
  });

  // Runs all `beforeEach` hooks of a test.
  wrap(Runner.prototype, "hookDown", function (hookDown, name, done) {
    if (declared.has(this.test)) reporter.start(this.test, fileOf(this.test), titlesOf(this.test));
    return hookDown(name, done);
  });

  // Runs all `afterEach` hooks, however the test ended.
  wrap(Runner.prototype, "hookUp", function (hookUp, name, done) {
    const skipped = this.test?.isPending();
    hookUp(name, (...args) => {
      reporter.finish({ skipped });
      done(...args);
    });
  });

  wrap(Runner.prototype, "run", function (run, ...args) {
    this.on("fail", (runnable, error) => {
      reporter.fail(fileOf(runnable), titlesOf(runnable.parent), [error]);
    });
    return run(...args);
  });
}

/** Sorts the tests, and removes the unwanted ones. A suite without any runs no hooks. */
function select(runner, suite) {
  for (const children of [suite.tests, suite.suites]) {
    reporter.collected()?.sort(children, (node) => reporter.nameOf(fileOf(node), titlesOf(node)));
  }
  suite.tests = suite.tests.filter((test) => {
    if (runner._grep.test(test.fullTitle()) === Boolean(runner._invert)) return false;
    if (test.isPending()) return reporter.runsAll();
    declared.add(test);
    return reporter.wants(test, fileOf(test), titlesOf(test));
  });
  for (const child of suite.suites) select(runner, child);
}

function titlesOf(node) {
  return node?.parent ? [...titlesOf(node.parent), node.title] : [];
}

/** Root hooks belong to no file. */
function fileOf(node) {
  return node ? node.file || fileOf(node.parent) : process.cwd();
}

module.exports = { install };
