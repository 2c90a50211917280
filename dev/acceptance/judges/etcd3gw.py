"""The test suite of the Python library etcd3gw, which uses the JSON gateway."""

from pathlib import Path

from dev.acceptance.cluster import Cluster
from dev.acceptance.suites import judge_suite, run_pytest
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    with Cluster(trial.store):
        results = run_pytest(Path(), ["--pyargs", "etcd3gw.tests"])
    judge_suite(trial, 39, results)
