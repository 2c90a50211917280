"""A cluster of Remex or etcd on loopback. Both are started with the options of etcd."""

import json
import os
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from dev.acceptance import tools
from dev.acceptance.processes import Process, kill, run, start, wait_for


@dataclass(frozen=True)
class Store:
    name: str
    program: Path

    @property
    def is_remex(self) -> bool:
        return self.name == "remex"


REAL_ETCD = Store("etcd", tools.ETCD / "etcd")


@dataclass
class Node:
    name: str
    client_url: str
    peer_url: str
    data: Path
    process: Process | None = None

    def kill(self) -> None:
        if self.process:
            kill(self.process)
            self.process = None


class Cluster:
    """Three nodes, which run inside a `with` block. The first one listens on `port`."""

    def __init__(
        self,
        store: Store,
        *,
        port: int = 2379,
        prefix: str = "n",
        pki: Path | None = None,
        options: Sequence[str] = (),
    ) -> None:
        """With `pki`, the certificate directory of kubeadm, both ports require client certificates."""
        self.store = store
        self.nodes: list[Node] = []
        self._port = port
        self._prefix = prefix
        self._pki = pki
        self._options = options
        for _ in range(3):
            self.plan_node()

    def __enter__(self) -> Self:
        for node in self.nodes:
            self.start_node(node)
        self.wait_until_healthy()
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.kill()

    @property
    def urls(self) -> str:
        """The client URLs of the running nodes, separated by commas."""
        return ",".join(node.client_url for node in self.nodes if node.process)

    def plan_node(self) -> Node:
        """Chooses the name, the addresses and the directory of a further node."""
        number = len(self.nodes)
        host = "https://127.0.0.1" if self._pki else "http://127.0.0.1"
        port = self._port + 10 * number
        data = Path(tempfile.mkdtemp(), "data")
        self.nodes.append(Node(f"{self._prefix}{number}", f"{host}:{port}", f"{host}:{port + 1}", data))
        return self.nodes[-1]

    def start_node(
        self,
        node: Node,
        state: str = "new",
        options: Sequence[str] = (),
        variables: Mapping[str, str] | None = None,
    ) -> None:
        node.process = start(
            f"{self.store.name}-{node.client_url.rpartition(':')[2]}",
            self.store.program,
            *(["as", "etcd"] if self.store.is_remex else []),
            *self._identify(node),
            f"--initial-cluster-state={state}",
            f"--listen-client-urls={node.client_url}",
            f"--advertise-client-urls={node.client_url}",
            f"--listen-peer-urls={node.peer_url}",
            *self._protect(),
            *self._options,
            *options,
            env={**os.environ, **(variables or {})},
        )

    def restore(self, snapshot: Path) -> None:
        """Replaces all nodes by one node with the data of a snapshot."""
        self.__exit__()
        self.nodes = []
        node = self.plan_node()
        if self.store.is_remex:
            run(
                self.store.program,
                "snapshot",
                "restore",
                snapshot,
                "--name",
                node.name,
                "--data-dir",
                node.data,
            )
        else:
            self.restore_for_etcd(node, snapshot)
        self.__enter__()

    def restore_for_etcd(self, node: Node, snapshot: Path, *options: str) -> None:
        # In etcd 3.4, etcdctl has this command.
        tool = "etcdctl" if self.store.program.parent == tools.ETCD_3_4 else "etcdutl"
        program = self.store.program.with_name(tool)
        run(program, "snapshot", "restore", snapshot, *self._identify(node), *options)

    def etcdctl(self, *arguments: str | Path, node: Node | None = None) -> str:
        """Runs etcdctl against one node, or else against all running nodes."""
        return run(
            tools.ETCD / "etcdctl",
            f"--endpoints={node.client_url if node else self.urls}",
            "--command-timeout=30s",
            *(f"--{option}={path}" for option, path in self.client_files.items()),
            *arguments,
        )

    @property
    def client_files(self) -> dict[str, Path]:
        if not self._pki:
            return {}
        return {
            "cacert": self._pki / "etcd/ca.crt",
            "cert": self._pki / "etcd/healthcheck-client.crt",
            "key": self._pki / "etcd/healthcheck-client.key",
        }

    def wait_until_healthy(self) -> None:
        wait_for("healthy nodes", lambda: self.etcdctl("endpoint", "health", "--write-out=json"))

    def read_status(self, node: Node) -> Any:
        return json.loads(self.etcdctl("endpoint", "status", "--write-out=json", node=node))[0]["Status"]

    def read_id(self, node: Node) -> int:
        return int(self.read_status(node)["header"]["member_id"])

    def find_leader(self) -> Node:
        def leads(node: Node) -> bool:
            status = self.read_status(node)
            return bool(status.get("leader") == status["header"]["member_id"])

        return wait_for("a leader", lambda: next((n for n in self.nodes if n.process and leads(n)), None))

    def make_leader(self, node: Node) -> None:
        def hand_over() -> bool:
            leader = self.find_leader()
            if leader is not node:
                self.etcdctl("move-leader", f"{self.read_id(node):x}", node=leader)
            return leader is node

        wait_for(f"{node.name} to lead", hand_over)

    def _identify(self, node: Node) -> list[str]:
        return [
            *["--name", node.name],
            f"--data-dir={node.data}",
            f"--initial-advertise-peer-urls={node.peer_url}",
            "--initial-cluster=" + ",".join(f"{member.name}={member.peer_url}" for member in self.nodes),
        ]

    def _protect(self) -> list[str]:
        if not self._pki:
            return []
        return [
            option
            for side, name in [("", "server"), ("peer-", "peer")]
            for option in [
                f"--{side}cert-file={self._pki}/etcd/{name}.crt",
                f"--{side}key-file={self._pki}/etcd/{name}.key",
                f"--{side}trusted-ca-file={self._pki}/etcd/ca.crt",
                f"--{side}client-cert-auth=true",
            ]
        ]
