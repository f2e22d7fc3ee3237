// `node --test`. Its public hooks cannot skip a test, so this patches the internal class `Test`.

"use strict";

const { createHook } = require("async_hooks");
const { unsupported } = require("./channel.cjs");
const { hasMethods, wrap } = require("./patch.cjs");
const reporter = require("./reporter.cjs");

const PRIVATE_METHODS = ["getRunArgs", "hasConcurrency", "postRun", "run", "runHook", "start"];

const { setImmediate } = globalThis;
const file = process.argv[1];
const hasOneFile = Boolean(process.env.NODE_TEST_CONTEXT);

// The tests and suites that wait to be sorted.
const declared = [];
// Those that have run any hook, and so must run the later ones.
const active = new WeakSet();

function install() {
  // The class is not exported, but its instances are asynchronous resources. The root is first.
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (type !== "Test") return;
      hook.disable();
      if (hasMethods(resource, PRIVATE_METHODS)) hookTests(resource.constructor);
      else unsupported("node --test", process.versions.node);
    },
  });
  hook.enable();
  reporter.blameUncaughtErrors();
}

function hookTests(Test) {
  wrap(Test.prototype, "hasConcurrency", function (hasConcurrency) {
    return isGroup(this) ? this.activeSubtests < 1 : hasConcurrency();
  });
  wrap(Test.prototype, "start", function (start) {
    if (!hasOneFile || !isGroup(this.parent) || !reporter.collected()) return start();
    // A `before` hook starts at once, and its `after` hook must clean up.
    if (reporter.omits(file) && this.root?.hooks.before.length === 0) process.exit(0);
    // A test starts when it is declared, and so before its siblings are known.
    if (declared.length === 0) setImmediate(startInOrder);
    return new Promise((resolve) => declared.push({ test: this, start: () => resolve(start()) }));
  });
  wrap(Test.prototype, "run", function (run, ...args) {
    // Hooks, suites and files are subclasses.
    const isUnit = this.constructor === Test && this.parent && isGroup(this.parent);
    return isUnit && !this.skipped ? runUnit(this, run) : run(...args);
  });
  wrap(Test.prototype, "runHook", function (runHook, ...args) {
    const isIdle = this.parent && isGroup(this) && !hasWantedTest(this) && !reporter.runsAll();
    if (isIdle && !active.has(this)) return Promise.resolve();
    active.add(this);
    return runHook(...args);
  });
  wrap(Test.prototype, "postRun", function (postRun, ...args) {
    if (this.parent && isGroup(this) && this.error && this.error.failureType !== "subtestsFailed") {
      reporter.fail(file, titlesOf(this), [causeOf(this.error)]);
    }
    return postRun(...args);
  });
}

function hasWantedTest(test) {
  if (test.skipped) return false;
  if (!isGroup(test)) return reporter.wants(test, file, titlesOf(test));
  // An asynchronous suite may have yet to declare its tests.
  return test.subtests.length === 0 || test.subtests.some(hasWantedTest);
}

function startInOrder() {
  reporter.collected().sort(declared, ({ test }) => reporter.nameOf(file, titlesOf(test)));
  for (const { start } of declared.splice(0)) start();
}

/** Whether this is the root, or a suite that is not inside a test. */
function isGroup(test) {
  return !test.parent || (test.reportedType === "suite" && isGroup(test.parent));
}

async function runUnit(test, run) {
  const { parent } = test;
  // The file's `before` hooks may be pending. They run once, and `run` sees their error again.
  parent.activeSubtests++;
  await parent.runHook("before", parent.getRunArgs()).catch(() => {});
  parent.activeSubtests--;

  if (!reporter.start(test, file, titlesOf(test))) {
    test.skip();
    test.fn = () => {};
    test.expectedAssertions = undefined;
    return run();
  }

  // `postRun` starts the next test, so the report comes first. It is also the only sign of a
  // cancelled test, whose `run` may never return.
  let completion;
  wrap(test, "postRun", (postRun, ...args) => {
    delete test.postRun;
    const complete = () => {
      reporter.finish({ errors: errorsOf(test), skipped: test.skipped || test.isTodo });
      postRun(...args);
    };
    if (test.error || errorsOf(test).length > 0) return complete();
    // Without our delay, no callback would see the mocks any more.
    test.mock?.reset();
    completion = reporter.awaitRejections().then(complete);
  });
  await run();
  await completion;
}

function errorsOf(test) {
  if (test.isTodo) return [];
  const errors = test.subtests.flatMap(errorsOf);
  if (test.error) {
    if (test.error.failureType !== "subtestsFailed") errors.unshift(causeOf(test.error));
  } else if (!test.passed) {
    errors.push(`subtest "${test.name}" did not finish before its parent`);
  }
  return errors;
}

function causeOf(error) {
  return error.code === "ERR_TEST_FAILURE" ? (error.cause ?? error) : error;
}

function titlesOf(test) {
  return test.parent ? [...titlesOf(test.parent), test.name] : [];
}

module.exports = { install };
