"""Connects the test in protosim.toml to your application."""


def submit(job):
    """Enqueues a job that gets this ID. It must raise unless the queue has accepted the job."""
    raise NotImplementedError(f"enqueue job {job} here")
