// Vitest. Its main process only gets other arguments; the workers report.

"use strict";

const { wrap } = require("./patch.cjs");

// The cache orders files by the durations and failures of the previous run.
const FORCED_FLAGS = ["--run", "--no-file-parallelism", "--no-cache", "--coverage.enabled=false"];
// Vitest rejects an option that is given twice.
const REPLACED_FLAG =
  /^(-w|--(no-)?(run|watch|file-parallelism|fileParallelism|cache|coverage(\.enabled)?))(=|$)/;

function rewriteArguments() {
  const args = process.argv.filter((arg, index, all) => {
    const isValue = arg === "true" || arg === "false";
    return !REPLACED_FLAG.test(isValue ? all[index - 1] : arg);
  });
  const flags = [...FORCED_FLAGS];
  // If the project shuffles, then in the same way each time.
  if (!args.some((arg) => arg.startsWith("--sequence.seed"))) flags.push("--sequence.seed=1");
  args.splice(args.includes("--") ? args.indexOf("--") : args.length, 0, ...flags);
  process.argv = args;
}

function installInWorker(silenceChildren) {
  const vm = require("vm");
  const reporter = require("./reporter.cjs");
  const { replaceRandom } = require("./uses.cjs");
  reporter.blameUncaughtErrors();

  // No flag adds a runner or a setup file, and ES modules cannot be patched. But Vitest defines
  // one property on each new runner, be it its own or the user's. Version 4 has renamed it.
  function watchForRunners(global) {
    const { defineProperty } = global.Object;
    global.Object.defineProperty = (target, key, descriptor) => {
      if ((key === "__vitest_executor" || key === "moduleRunner") && "importFile" in target) {
        silenceChildren();
        replaceRandom(global.Math);
        hookRunner(target, reporter);
      }
      return defineProperty(target, key, descriptor);
    };
  }

  watchForRunners(globalThis);
  // The pools `vmThreads` and `vmForks` create the runner in another context.
  wrap(vm, "createContext", (createContext, ...args) => {
    const context = createContext(...args);
    watchForRunners(vm.runInContext("({ Math, Object })", context));
    return context;
  });
}

function hookRunner(runner, reporter) {
  // No `onAfterRunTask` follows `context.skip()`, so whatever comes next reports that test.
  const finishSkippedTest = () => reporter.finish({ skipped: true });

  function reportSuiteErrors(suite) {
    finishSkippedTest();
    reporter.fail(fileOf(suite), titlesOf(suite), suite.result?.errors ?? []);
  }

  function reorder({ tasks = [] }) {
    reporter.collected()?.sort(tasks, (task) => reporter.nameOf(fileOf(task), titlesOf(task)));
    tasks.forEach(reorder);
  }

  function hasWantedTest(task) {
    if (task.mode !== "run" && task.mode !== "queued") return false;
    // Such a task has an error to report, or has yet to choose its order.
    if (task.result?.state === "fail" || task.tasks?.length === 0) return true;
    if (task.shuffle || runner.config.sequence?.shuffle) return true;
    return task.tasks?.some(hasWantedTest) ?? reporter.wants(task, fileOf(task), titlesOf(task));
  }

  wrap(runner, "onBeforeRunSuite", (onBeforeRunSuite, suite) => {
    // A file that failed to load gets no `onAfterRunSuite`.
    reportSuiteErrors(suite);
    runner.config.bail = 0;
    for (const task of suite.tasks) Object.assign(task, { concurrent: false, retry: 0 });
    if (suite.filepath) reorder(suite);
    if (suite.mode !== "todo" && !hasWantedTest(suite)) suite.mode = "skip";
    return onBeforeRunSuite(suite);
  });
  wrap(runner, "onAfterRunSuite", (onAfterRunSuite, suite) => {
    reportSuiteErrors(suite);
    // A worker may be killed, rather than exit.
    if (suite.filepath) reporter.abandonAnnounced();
    return onAfterRunSuite(suite);
  });
  wrap(runner, "onBeforeRunTask", async (onBeforeRunTask, test) => {
    finishSkippedTest();
    await onBeforeRunTask(test);
    if (test.mode !== "run" && test.mode !== "queued") return;
    if (test.result?.state === "fail") {
      // It will not run, like a forbidden `test.only`.
      reporter.fail(fileOf(test), titlesOf(test), test.result.errors ?? []);
    } else if (!reporter.start(test, fileOf(test), titlesOf(test))) {
      test.mode = "skip";
    }
  });
  wrap(runner, "onAfterRunTask", async (onAfterRunTask, test) => {
    await reporter.awaitRejections();
    const { state, errors } = test.result;
    reporter.finish({ errors: state === "fail" ? errors : [], skipped: state === "skip" });
    return onAfterRunTask(test);
  });
}

function fileOf(task) {
  return task.filepath ?? task.file.filepath;
}

function titlesOf(task) {
  if (!task || task.filepath) return [];
  // Version 1 has a nameless suite around top-level tests.
  if (task.type === "suite" && task.name === "") return titlesOf(task.suite);
  return [...titlesOf(task.suite), task.name];
}

module.exports = { installInWorker, rewriteArguments };
