"""The test suite of OpenStack's tooz: groups, locks and elections through the JSON gateway."""

from pathlib import Path

from dev.acceptance.cluster import Cluster
from dev.acceptance.suites import judge_suite, run_pytest
from dev.acceptance.trial import Trial

MODULES = ["tooz.tests.test_coordination", "tooz.tests.test_partitioner::TestPartitioner"]


def judge(trial: Trial) -> None:
    with Cluster(trial.store) as cluster:
        url = f"etcd3+{cluster.nodes[0].client_url}"
        results = run_pytest(Path(), ["--pyargs", *MODULES], TOOZ_TEST_URL=url)
    judge_suite(trial, 70, results)
