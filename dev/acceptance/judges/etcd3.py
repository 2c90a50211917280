"""The test suite of the Python library etcd3, which uses gRPC."""

import os
import tempfile
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster
from dev.acceptance.suites import judge_suite, run_pytest
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    # The suite expects these names. It pauses two of the nodes, and finds them by their command lines.
    with Cluster(trial.store, prefix="pifpaf"):
        results = run_pytest(
            tools.ETCD3_SOURCE,
            ["-p", "dev.acceptance.hypothesis_profile", "tests/test_etcd3.py"],
            PYTHONPATH=str(Path(__file__).parents[3]),
            HYPOTHESIS_STORAGE_DIRECTORY=tempfile.mkdtemp(),
            # The suite checks a snapshot with a command of etcdctl that later releases lack.
            PATH=f"{tools.ETCD_3_5}:{os.environ['PATH']}",
            TEST_ETCD_VERSION="v3.7",
        )
    judge_suite(trial, 82, results)
