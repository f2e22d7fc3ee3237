// Jest, with jest-circus or jest-jasmine2.

"use strict";

const { unsupported } = require("./channel.cjs");
const { runningPackage } = require("./package.cjs");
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

// Whether Jest has got those options. Otherwise it could run several files at once.
let isConfigured = false;

function install(silenceChildren) {
  afterLoad(/\/jest-config\/build\/index\.js$/, ({ exports }) => {
    wrap(exports, "readConfigs", (readConfigs, argv, ...rest) => {
      isConfigured = true;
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
  if (!isConfigured || typeof runFile !== "function") {
    unsupported("Jest", runningPackage("jest").version);
    return;
  }
  module.exports = async (globalConfig, config, environment, runtime, file, ...rest) => {
    replaceRandom(environment.global.Math);
    hook(file, environment, runtime);
    if (reporter.omits(file)) skipLoading(file, environment, runtime);
    try {
      return await runFile(globalConfig, config, environment, runtime, file, ...rest);
    } catch (error) {
      reporter.fail(file, [], [error]);
      reporter.finish();
      throw error;
    }
  };
}

/** Jest fails a file without any test, so it gets a skipped one instead of its own. */
function skipLoading(file, { global }, runtime) {
  wrap(runtime, "requireModule", (requireModule, from, name, ...rest) => {
    if (from !== file || name || !global.it) return requireModule(from, name, ...rest);
    global.it.skip("omitted", () => {});
  });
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
    } else if (name === "run_start") {
      reorderCircus(file, state.rootDescribeBlock);
    } else if (name === "run_describe_start") {
      if (!hasWantedTest(file, event.describeBlock, state)) event.describeBlock.mode = "skip";
    } else if (name === "test_start" && isSelected(test, state)) {
      if (!reporter.start(test, file, titlesOf(test))) test.mode = "skip";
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

function reorderCircus(file, { children = [] }) {
  reporter.collected()?.sort(children, (node) => reporter.nameOf(file, titlesOf(node)));
  for (const child of children) reorderCircus(file, child);
}

function hasWantedTest(file, node, state) {
  if (!node.children) return isSelected(node, state) && reporter.wants(node, file, titlesOf(node));
  // Before version 26, a group has a separate list for its tests.
  const children = node.type ? node.children : [...node.tests, ...node.children];
  return children.some((child) => hasWantedTest(file, child, state));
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
        hookJasmineSuite(file, [], this.topSuite());
        return execute(...args);
      });
    }
    return requireInternalModule(path, ...rest);
  });
}

function hookJasmineSuite(file, titles, { children }) {
  const titlesOfChild = (child) => [...titles, child.description];
  reporter.collected()?.sort(children, (child) => reporter.nameOf(file, titlesOfChild(child)));
  for (const child of children) {
    const hook = child.children ? hookJasmineSuite : hookJasmineTest;
    hook(file, titlesOfChild(child), child);
  }
}

function hookJasmineTest(file, titles, node) {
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
    if (!reporter.start(node, file, titles)) node.pend();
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
