// Connects the test in protosim.toml to your application.

/** Enqueues a job that gets this ID. It must throw unless the queue has accepted the job. */
exports.submit = async (job) => {
  throw new Error(`enqueue job ${job} here`);
};
