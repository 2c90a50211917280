"""The packages `concurrency`, `leasing` and `namespace` of etcd's client, as two ordinary users."""

from dev.acceptance.suites import judge_go_tests
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    for store in trial.both_stores:
        judge_go_tests(trial, store, ["TestClientPackages"])
