"""Runs the commands and the program of the guide to a generated Python client, and compares the output."""

import os
import re
import subprocess
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.openapi.node import PORT, serve
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect
from dev.acceptance.trial import Trial

GUIDE = (Path(__file__).resolve().parents[3] / "docs/how-to/python-client.md").read_text()


def judge(trial: Trial) -> None:
    Path("scale.py").write_text("".join(blocks("python")))
    # `pip` finds that the pinned generator is installed, so it needs no network.
    variables = os.environ | {"PATH": f"{tools.PYTHON_PROGRAMS}:{os.environ['PATH']}"}
    commands = re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", "".join(blocks("console")), re.MULTILINE)
    if not commands[-1][1]:
        raise Failure("the last command of the guide has no output to compare")
    with serve(trial.store.program, "n1", PORT):
        for command, output in commands:
            with trial.check(command):
                result = subprocess.run(
                    command,
                    shell=True,
                    env=variables,
                    capture_output=True,
                    text=True,
                    timeout=WAIT_SECONDS_MAX,
                )
                if result.returncode != 0:
                    raise Failure(result.stderr)
                if output:
                    expect(result.stdout, output)


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
