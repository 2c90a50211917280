"""Patroni with two PostgreSQL servers. It keeps its leader key in the store, through the JSON gateway."""

import json
import os
import shutil
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, run, start, wait_for
from dev.acceptance.trial import Trial

USER = "postgres"
LEADER_KEY = "/service/judge/leader"
# The shortest lease that Patroni accepts. It retries a request of the store for `retry_timeout` seconds.
TIMES = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}


@dataclass(frozen=True)
class Server:
    name: str
    port: int
    api_port: int

    def query(self, statement: str) -> str:
        options = ["--host=127.0.0.1", f"--port={self.port}", f"--username={USER}", "--no-align", "-t"]
        return run(find_postgres() / "psql", *options, "--command", statement).strip()

    def call(self, method: str, path: str, body: dict[str, str] | None = None) -> requests.Response:
        url = f"http://127.0.0.1:{self.api_port}{path}"
        return requests.request(method, url, json=body, timeout=WAIT_SECONDS_MAX)

    def wait_for_role(self, role: str) -> None:
        wait_for(f"{self.name} to be the {role}", lambda: self.call("GET", f"/{role}").ok)


def judge(trial: Trial) -> None:
    first, second = Server("first", 5432, 8008), Server("second", 5433, 8009)
    # The user of PostgreSQL cannot read the home directory of root.
    Path("packages").mkdir()
    run("mount", "--bind", tools.PYTHON_PACKAGES, "packages")
    with Cluster(trial.store) as cluster:
        start_patroni(first, cluster)
        first.wait_for_role("primary")
        start_patroni(second, cluster)
        with trial.check("the second server becomes a replica"):
            second.wait_for_role("replica")
            replicate(first, second, "before_switchover")
        with trial.check("a switchover exchanges the roles"):
            request = {"leader": first.name, "candidate": second.name}
            wait_for("the replica to stream", lambda: "streaming" in first.call("GET", "/cluster").text)
            first.call("POST", "/switchover", request)
            second.wait_for_role("primary")
            first.wait_for_role("replica")
            replicate(second, first, "after_switchover")
        with trial.check("the loss of the leader of the store causes no failover"):
            outlive_store_leader(second, cluster)
            replicate(second, first, "after_the_loss")


def find_postgres() -> Path:
    for folder in sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True):
        return folder
    raise Failure("PostgreSQL is not installed: run .ci/install-tools")


def start_patroni(server: Server, cluster: Cluster) -> None:
    home = Path(server.name).resolve()
    home.mkdir()
    shutil.chown(home, USER)
    api, address = f"127.0.0.1:{server.api_port}", f"127.0.0.1:{server.port}"
    settings = {
        "scope": "judge",
        "name": server.name,
        "etcd3": {"hosts": cluster.urls.replace("http://", "")},
        "restapi": {"listen": api, "connect_address": api},
        "bootstrap": {"dcs": TIMES},
        "watchdog": {"mode": "off"},
        "postgresql": {
            "listen": address,
            "connect_address": address,
            "bin_dir": str(find_postgres()),
            "data_dir": str(home / "data"),
            "authentication": {"superuser": {"username": USER}, "replication": {"username": "replicator"}},
            "pg_hba": ["host all,replication all 127.0.0.1/32 trust"],
            "parameters": {"unix_socket_directories": str(home), "dynamic_shared_memory_type": "mmap"},
        },
    }
    (home / "patroni.yml").write_text(json.dumps(settings))
    start(
        f"patroni-{server.name}",
        Path(sys.executable).resolve(),
        *["-m", "patroni", f"{home}/patroni.yml"],
        env=os.environ | {"PYTHONPATH": str(Path("packages").resolve()), "HOME": str(home)},
        user=USER,
        group=USER,
        extra_groups=[],
    )


def replicate(primary: Server, replica: Server, table: str) -> None:
    primary.query(f"create table {table} as select 42")
    wait_for(f"the table {table} on the replica", lambda: replica.query(f"table {table}") == "42")


def outlive_store_leader(primary: Server, cluster: Cluster) -> None:
    def observe() -> tuple[Any, str]:
        """A failover changes the key, and a demotion restarts the server."""
        key = wait_for("the store", lambda: cluster.etcdctl("get", LEADER_KEY, "--write-out=json"))
        return json.loads(key).get("kvs"), primary.query("select pg_postmaster_start_time()")

    before = observe()
    cluster.find_leader().kill()
    cluster.find_leader()
    # Only after a whole lease is it certain that Patroni has renewed the lease at the new leader.
    deadline = time.monotonic() + TIMES["ttl"] + 5
    while time.monotonic() < deadline:
        expect(primary.query("select pg_is_in_recovery()"), "f")
        time.sleep(1)
    expect(observe(), before)
