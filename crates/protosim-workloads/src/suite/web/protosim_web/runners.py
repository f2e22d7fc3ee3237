"""Names the running test, and keeps tests from running in parallel."""

from importlib.util import find_spec
from os import environ

from . import channel

# For each plugin of pytest, the option that turns it off.
OFF = {"xdist": "-n0", "pytest_cov": "--no-cov"}


def patch_pytest(_):
    options = [option for plugin, option in OFF.items() if find_spec(plugin)]
    environ["PYTEST_ADDOPTS"] = " ".join([environ.get("PYTEST_ADDOPTS", ""), *options])


def patch_unittest(module):
    run = module.TestCase.run

    def run_with_name(self, *arguments, **options):
        channel.test = self.id()
        return run(self, *arguments, **options)

    module.TestCase.run = run_with_name
