"""All tests that Kubernetes 1.37 exports for its storage layer, and lists and watches of a real size."""

from dev.acceptance.suites import judge_go_tests
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    for store in trial.both_stores:
        judge_go_tests(trial, store, ["TestKubernetesStorage", "TestKubernetesSizes"])
