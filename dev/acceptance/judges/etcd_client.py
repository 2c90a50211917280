"""The test suite of the Rust library etcd-client, which uses gRPC."""

import re
import subprocess
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, run
from dev.acceptance.suites import Results, judge_suite
from dev.acceptance.trial import Trial


def judge(trial: Trial) -> None:
    # The suite waits 4 s for a token to expire, and expects this user.
    with Cluster(trial.store, options=["--auth-token-ttl=2"]) as cluster:
        cluster.etcdctl("user", "add", "root:rootpwd")
        cluster.etcdctl("user", "grant-role", "root", "root")
        results: Results = {}
        for program, name in list_tests():
            # The suite is written for one node, so it expects to talk to the leader.
            if name == "test_move_leader":
                cluster.make_leader(cluster.nodes[0])
            results[name] = run_test(program, name)
    judge_suite(trial, 28, results)


def list_tests() -> list[tuple[Path, str]]:
    """Includes the ignored tests, which need etcd 3.7, except the one that needs containers."""

    def list_names(program: Path) -> set[str]:
        return set(re.findall(r"^(\w+): test$", run(program, "--list"), re.MULTILINE))

    files = (tools.ETCD_CLIENT_SOURCE / "target/debug/deps").iterdir()
    programs = sorted(file for file in files if re.fullmatch(r"(client|namespace)-\w+", file.name))
    return [(p, name) for p in programs for name in sorted(list_names(p) - {"test_cluster"})]


def run_test(program: Path, name: str) -> str | None:
    test = [str(program), "--include-ignored", "--exact", name]
    command = ["timeout", "--verbose", str(WAIT_SECONDS_MAX), *test]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return result.stdout if result.returncode != 0 else None
