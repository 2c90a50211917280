"""The robustness checker of etcd judges what its clients see while members are killed, paused and cut off."""

from dev.acceptance.suites import judge_go_tests
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    seeds = [f"-seed={trial.seeds.start}", f"-runs={len(trial.seeds)}"]
    judge_go_tests(trial, trial.store, ["TestRobustness"], *seeds)
