"""The test suite of the Python library etcd3gw, which uses the JSON gateway."""

from collections.abc import Sequence
from pathlib import Path

from acceptance.cluster import Cluster
from acceptance.suites import Results, judge_suite, run_pytest
from acceptance.trial import Trial


def judge(trial: Trial) -> None:
    def run_tests(names: Sequence[str]) -> Results:
        with Cluster(trial.store):
            return run_pytest(Path(), ["--pyargs", "etcd3gw.tests"], names)

    judge_suite(trial, 39, run_tests)
