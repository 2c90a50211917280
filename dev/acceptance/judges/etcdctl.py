"""etcdctl 3.6 and 3.7 must print the same for the store as for a real etcd.

With `--store etcd`, two clusters of etcd are compared, which shows that the masks are sufficient.
"""

import difflib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.cluster import REAL_ETCD, Cluster, Store
from dev.acceptance.etcdctl_script import PARTS
from dev.acceptance.processes import log_of, run
from dev.acceptance.transcript import Transcript
from dev.acceptance.trial import Trial, describe

CLIENTS = {"3.6": tools.ETCD_3_6 / "etcdctl", "3.7": tools.ETCD / "etcdctl"}


def judge(trial: Trial) -> None:
    for version, etcdctl in CLIENTS.items():
        with ThreadPoolExecutor() as pool:
            expected, actual = pool.map(run_script, [etcdctl] * 2, [REAL_ETCD, trial.store], [12379, 22379])
        transcript = "".join(f"$ {command}\n{output}" for command, output in actual.items())
        log_of(f"etcdctl-{version}").write_text(transcript)
        for command in expected | actual:
            trial.record(command, compare(version, expected.get(command), actual.get(command)))
    if trial.timed:
        check_speed(trial)


def run_script(etcdctl: Path, store: Store, port: int) -> dict[str, str]:
    # An election, which a busy machine can cause, would change the outputs.
    with Cluster(store, port=port, options=["--election-timeout=3000"]) as cluster:
        transcript = Transcript(etcdctl, cluster)
        transcript.name("cluster", cluster.read_status(cluster.nodes[0])["header"]["cluster_id"])
        for node in cluster.nodes:
            transcript.name(node.name, cluster.read_id(node))
        for part in PARTS:
            try:
                part(transcript)
            except Exception as error:
                # The port makes the name unique, so an error on both clusters is still a difference.
                transcript.record(f"{part.__name__} on port {port}", describe(error))
        return transcript.outputs


def compare(version: str, expected: str | None, actual: str | None) -> str | None:
    if expected == actual:
        return None
    old, new = [("(not run)" if text is None else text).splitlines() for text in (expected, actual)]
    changes = [line for line in difflib.ndiff(old, new) if line[0] in "+-"]
    return "\n".join([f"etcdctl {version}, - real etcd, + this store", *changes])


def check_speed(trial: Trial) -> None:
    """etcdctl checks these commands itself."""
    with Cluster(trial.store) as cluster:
        for version, etcdctl in CLIENTS.items():
            for kind in ["perf", "datascale"]:
                with trial.check(f"check {kind} of etcdctl {version}"):
                    run(etcdctl, f"--endpoints={cluster.urls}", "check", kind)
