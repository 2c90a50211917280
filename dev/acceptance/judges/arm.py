"""Nodes for x86-64 and for ARM form one cluster with TLS, and use each other's snapshots, data and backups.

QEMU runs the program for ARM. In the first round, one of three nodes is on ARM. Then each data directory
moves to the other processor, and the round is repeated.
"""

import json
import os
import random
import tempfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import requests

from dev.acceptance.cluster import Cluster, Node, Store
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, run, start, wait_for
from dev.acceptance.trial import Trial

EMULATOR = ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu"]
CERTIFICATES = Path("certificates")
AUTHORITY = CERTIFICATES / "ca.crt"
# With these sizes, a few megabytes reach the engine's files, and a node that misses them needs a snapshot.
SMALL_SIZES = ["--segment-bytes=4MiB", "--buffer-bytes=256KiB", "--log-keep-bytes=0"]
# An emulated node is slow, most of all while QEMU translates its code.
LONG_TIMEOUTS = ["--election-timeout=3s", "--request-timeout=60s"]
# The members exchange the hash of their state after every 64th entry, at least every two seconds.
CHECKPOINT_ENTRIES = 64
EXCHANGE_SECONDS = 2
# Each node evaluates these true conditions itself. They lie at the limits of integers and of floating point.
COMPARISONS = [
    ("9007199254740993", "> 9007199254740992"),
    ("18446744073709551615", "> -9223372036854775808"),
    ("0.30000000000000004", "> 0.3"),
    ("5e-324", "> 0"),
    ("-0.0", "= 0"),
    ("1e2", "= 100"),
]


@dataclass(frozen=True)
class Processor:
    name: str
    remex: list[str]


class MixedCluster(Cluster):
    """A cluster in which each node has its own processor."""

    def __init__(self, store: Store, processors: list[Processor], port: int = 2379) -> None:
        super().__init__(store, port=port, pki=CERTIFICATES)
        self.nodes = self.nodes[: len(processors)]
        self.processors = processors

    @property
    def client_files(self) -> dict[str, Path]:
        return {"cacert": AUTHORITY}

    def find_processor(self, node: Node) -> Processor:
        return self.processors[self.nodes.index(node)]

    def start_node(
        self,
        node: Node,
        state: str = "new",
        options: Sequence[str] = (),
        variables: Mapping[str, str] | None = None,
    ) -> None:
        processor = self.find_processor(node)
        peers = [member.peer_url.removeprefix("https://") for member in self.nodes]
        node.process = start(
            f"{node.name}-{processor.name}",
            *processor.remex,
            *["serve", f"--name={node.name}", f"--data-dir={node.data}", f"--tls={CERTIFICATES}"],
            f"--listen={node.client_url.removeprefix('https://')}",
            f"--peer-listen={node.peer_url.removeprefix('https://')}",
            *[f"--join={','.join(peers)}", f"--expect={len(peers)}"],
            *SMALL_SIZES,
            *LONG_TIMEOUTS,
            *options,
            env={**os.environ, **(variables or {})},
        )

    def remex(self, node: Node, *arguments: str) -> str:
        """Sends a command to a node, with the program of that node."""
        options = [f"--endpoint={node.client_url}", f"--cacert={AUTHORITY}", "--timeout=60s", "--yes"]
        return run(*self.find_processor(node).remex, *options, *arguments).strip()

    def read_hash(self, node: Node) -> int:
        # A linearizable read waits until the node has applied all writes.
        self.etcdctl("get", "counter", node=node)
        response = json.loads(self.etcdctl("endpoint", "hashkv", "--write-out=json", node=node))
        return int(response[0]["HashKV"]["hash"])


def judge(trial: Trial) -> None:
    x86 = Processor("x86-64", [str(trial.store.program)])
    arm = Processor("ARM", [*EMULATOR, str(trial.arm_program)])
    cluster = MixedCluster(trial.store, [x86, x86, arm])
    run(*arm.remex, "cert", "init", CERTIFICATES, *(f"--node={it.name}=127.0.0.1" for it in cluster.nodes))
    with cluster:
        run_round(trial, cluster)
        before = cluster.read_hash(cluster.nodes[0])

    cluster.processors = [arm, arm, x86]
    with cluster:
        with trial.check("each processor opens the data of a killed node of the other"):
            for node in cluster.nodes:
                expect(cluster.read_hash(node), before)
                expect(read_counter(node, "remex_snapshots_installed_total"), 0)
            expect_agreement(cluster)
        run_round(trial, cluster)


def run_round(trial: Trial, cluster: MixedCluster) -> None:
    """The last node is the only one with its processor, so its snapshot must come from the other one."""
    first = cluster.nodes[0]
    last = cluster.nodes[-1]
    majority = cluster.find_processor(first)
    minority = cluster.find_processor(last)

    for leader, follower in [(first, last), (last, first)]:
        with trial.check(f"{leader.name} leads on {cluster.find_processor(leader).name}"):
            cluster.make_leader(leader)
            write_many_kinds(cluster, follower, prefix=f"{majority.name}/{leader.name}/")
            expect_agreement(cluster)
            expect(cluster.find_leader().name, leader.name)

    with trial.check(f"{majority.name} restores a backup of {minority.name}"):
        # The leader writes the backup.
        cluster.make_leader(last)
        backup = cluster.remex(last, "backup", "create", f"--to={tempfile.mkdtemp()}")
        run(*majority.remex, "backup", "verify", backup)
        restored = MixedCluster(trial.store, [majority], port=3379)
        node = restored.nodes[0]
        run(*majority.remex, "backup", "restore", backup, f"--name={node.name}", f"--data-dir={node.data}")
        with restored:
            expect(restored.read_hash(node), cluster.read_hash(last))

    with trial.check(f"a killed leader on {minority.name} returns with a snapshot of {majority.name}"):
        last.kill()
        cluster.wait_until_healthy()
        for number in range(20):
            put(first, f"missed/{number % 4}", random.randbytes(1 << 20))
        cluster.start_node(last)
        wait_for("a snapshot", lambda: read_counter(last, "remex_snapshots_installed_total"))
        expect_agreement(cluster)


def write_many_kinds(cluster: MixedCluster, node: Node, prefix: str) -> None:
    # Checksums and compression use other instructions on each processor, depending on the length.
    for length in [1, 17, 241, 2049, 65_537, 1_000_003]:
        put(node, f"{prefix}random/{length}", random.randbytes(length))
        put(node, f"{prefix}größe/{length}", b"x" * length)

    numbers = ",".join(number for number, _ in COMPARISONS)
    cluster.remex(node, "put", f"{prefix}json", f'{{"numbers": [{numbers}]}}')
    conditions = [f"{prefix}json /numbers/{index} {test}" for index, (_, test) in enumerate(COMPARISONS)]
    Path("transaction").write_text("\n".join(["if", *conditions, "then", f"put {prefix}compared true"]))
    cluster.remex(node, "txn", "transaction")
    cluster.remex(node, "patch", f"{prefix}json", '{"ratio": 0.1}')
    cluster.remex(node, "incr", "counter")
    cluster.remex(node, "del", "--prefix", f"{prefix}random/2")

    lease = cluster.remex(node, "lease", "grant", "1h")
    cluster.etcdctl("put", f"{prefix}leased", "stays", f"--lease={lease}", node=node)
    cluster.remex(node, "put", f"{prefix}expiring", "ends", "--ttl=2s")
    wait_for("the end of a lease", lambda: not cluster.etcdctl("get", f"{prefix}expiring"))


def expect_agreement(cluster: MixedCluster) -> None:
    """Compares the hashes of the keys, and lets the members compare those of their whole states."""
    for number in range(CHECKPOINT_ENTRIES):
        put(cluster.nodes[0], f"small/{number}", random.randbytes(100))
    hashes = [cluster.read_hash(node) for node in cluster.nodes]
    expect(hashes, [hashes[0]] * len(hashes))
    # The members report only a difference, so there is no event to wait for.
    time.sleep(2 * EXCHANGE_SECONDS)
    for node in cluster.nodes:
        expect(read_counter(node, "remex_state_mismatches_total"), 0)
        # A node that cannot read its data would hide that by a repair from the others.
        expect(read_counter(node, "remex_repairs_total"), 0)


def put(node: Node, key: str, value: bytes) -> None:
    send(node, "PUT", f"/v1/kv/{key}", value)


def read_counter(node: Node, name: str) -> float:
    """Returns the sum over all labels."""
    metrics = send(node, "GET", "/metrics")
    if name not in metrics:
        raise Failure(f"{node.name} has no metric {name}")
    return sum(float(line.split()[-1]) for line in metrics.splitlines() if line.startswith(name))


def send(node: Node, method: str, path: str, body: bytes = b"") -> str:
    url = node.client_url + path
    headers = {"Content-Type": "application/octet-stream"}
    response = requests.request(
        method, url, data=body, headers=headers, verify=str(AUTHORITY), timeout=WAIT_SECONDS_MAX
    )
    if not response.ok:
        raise Failure(f"{method} {url} failed: {response.text}")
    return response.text
