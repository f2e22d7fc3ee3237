// Ways to submit a job. Each one that returns promises that the job `data` will be recorded.
// A job's name selects its handler in bullmq_app.js.

const { version } = require("bullmq/package.json");

const HOUR = 3_600_000;

module.exports = (queue, flows, data) => {
  const node = (name, opts, children) =>
    ({ name, data, queueName: queue.name, opts: { attempts: 10, ...opts }, children });
  const add = (name, opts) => queue.add(name, data, node(name, opts).opts);
  const twice = (opts) => add("work", opts).then(() => add("work", opts));
  const id = `job-${data}`;

  return {
    priority: () => add("work", { priority: 2 }).then((job) => job.changePriority?.({ priority: 1 })),
    bulk: () => queue.addBulk([node("step", { priority: 1 }), node("work", { lifo: true })]),
    customId: () => twice({ jobId: id, removeOnComplete: true }),
    deduplication: () => twice({ deduplication: { id }, removeOnComplete: 1 }),
    retry: () => add("flaky", { priority: data % 3 }),
    backoff: () => add("flaky", { backoff: { type: "exponential", delay: 500 } }),
    manualRetry: () => add("manual", { attempts: 1 }),
    postpone: () => add("postponed"),
    promote: () => add("work", { delay: HOUR }).then((job) => job.promote()),
    changeDelay: () => add("work", { delay: HOUR }).then((job) => job.changeDelay(1000)),
    flow: () => flows.add(node("parent", { priority: data % 3 }, [
      node("step", { removeOnComplete: 1 }),
      node("step", { delay: 500, removeOnComplete: 1 }, [node("step", { removeOnComplete: true })]),
    ])),
    async removedChild() {
      const { children } = await flows.add(node("work", {}, [node("step", { delay: HOUR })]));
      await (await queue.getJob(children[0].job.id)).remove();
    },
    failedChild() {
      if (parseInt(version, 10) < 5) return add("work");
      const child = node("broken", { attempts: 2, ignoreDependencyOnFailure: true });
      return flows.add(node("work", {}, [child]));
    },
    repeat() {
      const repeat = { every: 2000, limit: 3 };
      if (!queue.upsertJobScheduler) return add("repeated", { repeat, jobId: id });
      return queue.upsertJobScheduler(id, repeat, { name: "repeated", data });
    },
  };
};
