"""Hooks into the test runners."""

from . import channel


def patch_pytest(module):
    module.default_plugins += ("protosim_web.pytest",)


def patch_unittest(module):
    run = module.TestCase.run

    def run_with_name(self, *arguments, **options):
        channel.test = self.id()
        return run(self, *arguments, **options)

    module.TestCase.run = run_with_name
