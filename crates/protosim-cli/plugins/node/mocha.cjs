// Mocha.

"use strict";

const { afterLoad, wrap } = require("./patch.cjs");
const reporter = require("./reporter.cjs");

// The tests that the simulator skips count as pending, so that must be allowed.
const FORCED_OPTIONS = { bail: false, forbidPending: false, parallel: false, watch: false };

function install(silenceChildren) {
  afterLoad(/\/mocha\/lib\/cli\/run\.js$/, (module) => {
    wrap(module.exports, "handler", (handler, options) => {
      // No earlier: given options for Node.js, `mocha` leaves the tests to a child process.
      silenceChildren();
      hookRunner(module.require("../mocha"));
      return handler(Object.assign(options, FORCED_OPTIONS));
    });
  });
}

function hookRunner({ Runner, Suite, Test }) {
  // Suites and tests can ask for these themselves. Without an argument, they are getters.
  wrap(Suite.prototype, "bail", (bail, ...args) => (args.length > 0 ? bail(false) : false));
  wrap(Test.prototype, "retries", (retries, ...args) => (args.length > 0 ? retries(0) : 0));

  let isSkipping = false;

  // Runs all `beforeEach` hooks of a test.
  wrap(Runner.prototype, "hookDown", function (hookDown, name, done) {
    isSkipping = !reporter.start(fileOf(this.test), this.test.titlePath());
    if (!isSkipping) return hookDown(name, done);
    this.test.pending = true;
    done();
  });

  // Runs all `afterEach` hooks, however the test ended.
  wrap(Runner.prototype, "hookUp", function (hookUp, name, done) {
    // A direct call would grow the stack with each skipped test.
    if (isSkipping) return Runner.immediately(done);
    const skipped = this.test?.isPending();
    hookUp(name, (...args) => {
      reporter.finish({ skipped });
      done(...args);
    });
  });

  wrap(Runner.prototype, "run", function (run, ...args) {
    this.on("fail", (runnable, error) => {
      reporter.fail(fileOf(runnable), runnable.parent?.titlePath() ?? [], [error]);
    });
    return run(...args);
  });
}

/** Root hooks belong to no file. */
function fileOf(node) {
  return node ? node.file || fileOf(node.parent) : process.cwd();
}

module.exports = { install };
