"""Installs given releases of the systems in examples/."""

from common import CONDA, NPM, PIP, install_once

# Job libraries from PyPI, and the further packages that their reports name.
PYTHON_QUEUES = {"apscheduler": ["redis"], "saq": ["psycopg[binary,pool]"], "dramatiq": ["redis"],
                 "rq": ["redis"], "celery": ["redis", "packaging"]}

# The dependencies at the time of the reports. The newest releases get the newest ones.
PINNED = {"celery=5.3.6": ["kombu==5.3.7", "redis==5.0.8"], "bullmq=6.1.2": ["ioredis@5.11.1"],
          "bullmq=6.9.0": ["ioredis@5.11.1"], "dramatiq=1.14.0": ["redis==5.0.8"],
          "rq=1.12.0": ["redis==5.0.8"], "rq=1.16.1": ["redis==5.0.8"]}


def install_release(package, root, pinned=None):
    """Installs `NAME=VERSION` below `root`, and returns the flags that select it in its example."""
    name, version = package.split("=")
    directory = root.resolve() / f"{name}-{version}"
    pinned = pinned or PINNED.get(package, [])
    setting = f"packages={directory}"
    if name == "pysyncobj":
        install_once(PIP, directory, f"{name}=={version}")
    elif name in PYTHON_QUEUES:
        install_once(PIP, directory / "lib/python", f"{name}=={version}", *PYTHON_QUEUES[name],
                     *pinned)
    elif name == "bullmq":
        install_once(NPM, directory, f"{name}@{version}", *(pinned or ["ioredis"]))
    else:
        install_once(CONDA, directory, package)
        setting = f"lib={directory}/lib" if name == "libsqlite" else f"bin={directory}/bin"
    return ["--set", setting]
