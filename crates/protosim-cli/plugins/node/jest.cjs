// Jest, with jest-circus or jest-jasmine2.

"use strict";

const { afterLoad, wrap } = require("./patch.cjs");
const reporter = require("./reporter.cjs");
const { replaceRandom } = require("./uses.cjs");

const FORCED_OPTIONS = {
  bail: 0,
  collectCoverage: false,
  coverage: false,
  randomize: false,
  runInBand: true,
  watch: false,
  watchAll: false,
  watchman: false,
};

function install(silenceChildren) {
  afterLoad(/\/jest-config\/build\/index\.js$/, ({ exports }) => {
    wrap(exports, "readConfigs", (readConfigs, argv, ...rest) => {
      silenceChildren();
      return readConfigs({ ...argv, ...FORCED_OPTIONS }, ...rest);
    });
  });
  afterLoad(/\/@jest\/test-sequencer\/build\/index\.js$/, ({ exports }) => {
    // The default order depends on the durations and failures of the previous run.
    exports.default.prototype.sort = (tests) =>
      [...tests].sort((left, right) => (left.path > right.path) - (left.path < right.path));
  });
  afterLoad(/\/jest-circus\/(build\/)?runner\.js$/, (module) => wrapFramework(module, hookCircus));
  afterLoad(/\/jest-jasmine2\/build\/index\.js$/, (module) => wrapFramework(module, hookJasmine));
}

/** A framework is a function that runs one file in the environment that the user has chosen. */
function wrapFramework(module, hook) {
  const runFile = module.exports.default ?? module.exports;
  module.exports = async (globalConfig, config, environment, runtime, file, ...rest) => {
    replaceRandom(environment.global.Math);
    hook(file, environment, runtime);
    try {
      return await runFile(globalConfig, config, environment, runtime, file, ...rest);
    } catch (error) {
      reporter.fail(file, [], [error]);
      reporter.finish();
      throw error;
    }
  };
}

function hookCircus(file, environment) {
  // Where `jest.retryTimes` keeps its argument.
  const alwaysZero = { configurable: true, get: () => 0, set() {} };
  Object.defineProperty(environment.global, Symbol.for("RETRY_TIMES"), alwaysZero);

  wrap(environment, "handleTestEvent", async (handleTestEvent, event, state) => {
    await handleTestEvent(event, state);
    const { name, test } = event;
    if (name === "setup") {
      const globals = event.runtimeGlobals ?? environment.global;
      globals.test.concurrent = globals.test;
    } else if (name === "test_start" && isSelected(test, state)) {
      if (!reporter.start(file, titlesOf(test))) test.mode = "skip";
    } else if (name === "test_skip") {
      reporter.finish({ skipped: true });
    } else if (name === "test_done") {
      await reporter.awaitRejections();
      // Jest 30 adds these to the test's errors only later.
      const rejections = test.unhandledRejectionErrorByPromise?.values() ?? [];
      reporter.finish({ errors: [...test.errors.map(circusError), ...rejections] });
    } else if (name === "run_finish") {
      reporter.fail(file, [], state.unhandledErrors.map(circusError));
    }
  });
}

function titlesOf(node) {
  return node.parent ? [...titlesOf(node.parent), node.name] : [];
}

/** Circus decides this only after `test_start`, which is the last chance to skip a test. */
function isSelected(test, state) {
  for (let node = test; node; node = node.parent) {
    if (node.mode === "skip" || node.mode === "todo") return false;
  }
  if (state.hasFocusedTests && test.mode !== "only") return false;
  return state.testNamePattern?.test(titlesOf(test).join(" ")) ?? true;
}

function circusError(entry) {
  if (!Array.isArray(entry)) return entry;
  // A timeout is only a string, so point to where the test is declared.
  const [thrown, declaration] = entry;
  return typeof thrown === "string" ? { message: thrown, stack: declaration?.stack } : thrown;
}

function hookJasmine(file, { global }, runtime) {
  let isHooked = false;
  wrap(runtime, "requireInternalModule", (requireInternalModule, path, ...rest) => {
    // By now the globals exist, and the test file is not loaded yet.
    if (!isHooked && path.endsWith("/setup_jest_globals.js")) {
      isHooked = true;
      global.it.concurrent = global.it;
      wrap(global.jasmine.getEnv(), "execute", function (execute, ...args) {
        for (const child of this.topSuite().children) hookJasmineNode(file, [], child);
        return execute(...args);
      });
    }
    return requireInternalModule(path, ...rest);
  });
}

function hookJasmineNode(file, parentTitles, node) {
  const titles = [...parentTitles, node.description];
  if (node.children) {
    for (const child of node.children) hookJasmineNode(file, titles, child);
    return;
  }
  // Otherwise an unhandled rejection would fail some later test.
  wrap(node, "beforeAndAfterFns", (beforeAndAfterFns) => {
    const hooks = beforeAndAfterFns();
    hooks.afters.push({ fn: (done) => reporter.awaitRejections().then(done) });
    return hooks;
  });
  wrap(node, "execute", (execute, onComplete, enabled) => {
    if (enabled === false || node.disabled || node.markedPending || node.markedTodo) {
      return execute(onComplete, enabled);
    }
    if (!reporter.start(file, titles)) node.pend();
    return execute(() => {
      const errors = node.result.failedExpectations.map(jasmineError);
      reporter.finish({ errors, skipped: node.markedPending });
      onComplete();
    }, enabled);
  });
}

function jasmineError(failure) {
  return failure.error?.message ? failure.error : failure;
}

module.exports = { install };
