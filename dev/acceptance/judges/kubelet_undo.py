"""`remex kube undo` under a real kubelet: after each undo, the application must work again.

The package `undo` has the cases, which run inside the machine.
"""

import json
import os
import shutil
import subprocess
import sys

from dev.acceptance import tools
from dev.acceptance.nodes.machines import Machine
from dev.acceptance.nodes.single import start_single_node
from dev.acceptance.processes import Failure, log_of
from dev.acceptance.trial import Trial
from dev.acceptance.undo.case import LOGS, RESULTS
from dev.acceptance.undo.groups import select_cases

STEPS = ["init", "cases"]


def judge(trial: Trial) -> None:
    if trial.keep_after and trial.keep_after not in STEPS:
        raise Failure(f"unknown step {trial.keep_after}; the steps are {', '.join(STEPS)}")
    names = list(select_cases(trial.cases))
    with start_single_node(trial) as cluster:
        if trial.keep_after != "init":
            trial.announce(f"{len(names)} cases")
            run_cases(trial, cluster.first, names)


def run_cases(trial: Trial, machine: Machine, names: list[str]) -> None:
    # An acceptance test has another home directory, in which the script would not find the tools.
    variables = {**os.environ, "REMEX_ACCEPTANCE_PYTHON": sys.executable}
    subprocess.run([tools.REPOSITORY / "dev/acceptance/undo/run", machine.directory, *names], env=variables)
    for name, failure in json.loads((machine.home / RESULTS).read_text()).items():
        trial.record(name, failure)
        if failure is not None:
            shutil.copy(machine.home / LOGS / f"{name}.log", log_of(name))
