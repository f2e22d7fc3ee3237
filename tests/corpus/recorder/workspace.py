"""Builds the programs in a copy of the corpus, and runs protosim on them."""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from .programs import CORPUS, REPOSITORY, CorpusError

# A pass, four kinds of violation, and unknown. Nondeterminism (14) is not a planted bug.
VERDICT_EXIT_CODES = {0, 10, 11, 12, 13, 16, 20}


class Workspace:
    def __init__(self, protosim, root):
        self.protosim = str(Path(protosim).resolve())
        self.root = root.resolve()
        shutil.copytree(CORPUS, self.root, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("target", "__pycache__"))
        # The caller's Python installation, boot cache and CI variables must not affect the figures.
        self.environment = {
            "PATH": f"/usr/bin:{os.environ['PATH']}",
            "HOME": str(Path.home()),
            "XDG_CACHE_HOME": str(self.root / "cache"),
            "CONTAINERS_STORAGE_CONF": str(self.root / "storage.conf"),
        }

    def build(self, programs):
        for program in programs:
            if program.build:
                self.execute(["sh", "-c", program.build], program.name, os.environ)
        images = sorted({image for program in programs for image in program.images})
        if images:
            (self.root / "storage.conf").write_text(
                f'[storage]\ndriver="vfs"\ngraphroot="{self.root}/images"\n'
                f'runroot="{self.root}/run"\n'
            )
            self.execute([str(REPOSITORY / ".ci/base-images"), *images], ".", self.environment)

    def execute(self, command, directory, environment, exit_codes=(0,)):
        done = subprocess.run(command, cwd=self.root / directory, env=environment,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode not in exit_codes:
            raise CorpusError(f"{directory}: `{shlex.join(command)}` exits with "
                              f"{done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    def cache(self, program):
        """Programs may be measured at once, so each has its own."""
        return self.root / "cache" / program.name

    def simulate(self, program, bugs, *arguments):
        """Runs protosim with these bugs switched on. Returns its last JSON record."""
        setting = f"bugs={','.join(bugs) or 'none'}"
        command = [self.protosim, *arguments, "--set", setting, "--format", "json"]
        environment = self.environment | {
            "XDG_CACHE_HOME": str(self.cache(program)),
            "CARGO_TARGET_DIR": str(self.root / "target" / program.name),
        }
        output = self.execute(command, program.name, environment, VERDICT_EXIT_CODES)
        return json.loads(output.splitlines()[-1])

    def sweep(self, program, bugs, seeds, *options):
        """Sweeps a range of seeds. The record gains `cpu_seconds`, which includes the boot."""
        # Otherwise the time would depend on which sweeps came before.
        shutil.rmtree(self.cache(program) / "protosim/boots", ignore_errors=True)
        record = self.simulate(program, bugs, "sweep", "--seeds", f"{seeds.start}..{seeds.stop}",
                               "--jobs", "1", "--shrink-limit", "0s", *options)
        record["cpu_seconds"] = record["costs"]["cpu_ns"] / 1e9
        counts = "{failed} of {seeds} seeds fail, {unknown} unknown, {cpu_seconds:.1f} s"
        print(f"{program.name} ({', '.join(bugs) or 'fixed'}): {counts.format_map(record)}",
              file=sys.stderr)
        return record
