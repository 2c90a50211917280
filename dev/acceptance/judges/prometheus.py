"""A real Prometheus watches the series of etcd's standard alerts and dashboard, while four faults happen.

The conditions have the thresholds of these alerts, with windows of seconds instead of minutes.
"""

import itertools
import json
import shlex
import urllib.parse
import urllib.request
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster, Store
from dev.acceptance.processes import expect, kill, run, start, wait_for
from dev.acceptance.trial import Trial

ADDRESS = "127.0.0.1:9090"
QUOTA_BYTES = 2_000_000
SLOW_SYNC = Path(__file__).resolve().parents[2] / "comparison/src/slow_sync.c"

SIZE = "etcd_mvcc_db_total_size_in_bytes"
IN_USE = "etcd_mvcc_db_total_size_in_use_in_bytes"
QUOTA = "etcd_server_quota_backend_bytes"
ELECTIONS = "etcd_server_leader_changes_seen_total"
LOG_SYNCS = "etcd_disk_wal_fsync_duration_seconds_bucket"
COMMITS = "etcd_disk_backend_commit_duration_seconds_bucket"
ROUND_TRIPS = 'etcd_network_peer_round_trip_time_seconds_bucket{To!=""}'
CALLS = 'grpc_server_handling_seconds_bucket{grpc_type="unary"}'
FAILURES = "DataLoss|DeadlineExceeded|FailedPrecondition|Internal|ResourceExhausted|Unavailable|Unknown"

UNREACHABLE = "rate(etcd_network_peer_sent_failures_total[5s]) > 0.01"
NO_LEADER = "etcd_server_has_leader == 0"
FAILED_CALLS = f'rate(grpc_server_handled_total{{grpc_code=~"{FAILURES}"}}[5s]) > 0'
NEARLY_FULL = f"{SIZE} / {QUOTA} > 0.95"
ALERTS = [
    *[UNREACHABLE, NO_LEADER, FAILED_CALLS, NEARLY_FULL, "up == 0"],
    f"increase({ELECTIONS}[5s]) >= 4",
    "rate(etcd_server_proposals_failed_total[5s]) > 5",
    f"predict_linear({SIZE}[5s], 5) > {QUOTA}",
    f"{IN_USE} / {SIZE} < 0.5",
]
P99_SECONDS_MAX = {LOG_SYNCS: 0.5, COMMITS: 0.25, ROUND_TRIPS: 0.15, CALLS: 0.15}
POSITIVE = [
    *[SIZE, IN_USE, QUOTA, ELECTIONS, *P99_SECONDS_MAX],
    "etcd_server_has_leader",
    'grpc_server_started_total{grpc_type="unary"}',
    'grpc_server_handled_total{grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_code="OK"}',
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    'etcd_network_peer_received_bytes_total{From!=""}',
    'etcd_network_peer_sent_bytes_total{To!=""}',
    "process_resident_memory_bytes",
]


def judge(trial: Trial) -> None:
    options = [f"--quota-backend-bytes={QUOTA_BYTES}", "--metrics=extensive"]
    with Cluster(trial.store, options=options) as cluster:
        targets = [node.client_url.removeprefix("http://") for node in cluster.nodes]
        job = {"job_name": "etcd", "scrape_interval": "1s", "static_configs": [{"targets": targets}]}
        Path("prometheus.json").write_text(json.dumps({"scrape_configs": [job]}))
        files = ["--config.file=prometheus.json", "--storage.tsdb.path=series"]
        prometheus = start("prometheus", "prometheus", *files, f"--web.listen-address={ADDRESS}")
        for part in [healthy_cluster, open_streams, dead_leader, lost_quorum, slow_disk, nearly_full_quota]:
            with trial.check(part.__name__.replace("_", " ")):
                part(cluster, trial)
        kill(prometheus)


def query(expression: str) -> list[dict[str, str]]:
    """Returns the labels of the resulting series."""
    url = f"http://{ADDRESS}/api/v1/query?query={urllib.parse.quote(expression)}"
    with urllib.request.urlopen(url) as response:
        return [series["metric"] for series in json.load(response)["data"]["result"]]


def wait_until(expression: str) -> None:
    wait_for(expression, lambda: query(expression))


def healthy_cluster(cluster: Cluster, trial: Trial) -> None:
    for node in cluster.nodes:
        cluster.etcdctl("put", "color", "blue", node=node)
        # A snapshot commits the changes at once.
        cluster.etcdctl("snapshot", "save", "snapshot.db", node=node)
    for series in POSITIVE:
        wait_until(f"count(sum by (instance) ({series}) > 0) == 3")
    # Members miss each other while they start. The alerts wait for minutes, so they ignore that.
    wait_until(f"min(count_over_time(up[5s])) > 3 unless on () ({' or '.join(ALERTS)})")
    if trial.timed:
        for series, seconds in P99_SECONDS_MAX.items():
            expect(query(f"histogram_quantile(0.99, rate({series}[1m])) > {seconds}"), [])


def open_streams(cluster: Cluster, _: Trial) -> None:
    lease = cluster.etcdctl("lease", "grant", "600").split()[1]
    for service, command in [("Watch", ["watch", "color"]), ("Lease", ["lease", "keep-alive", lease])]:
        labels = f'{{grpc_service="etcdserverpb.{service}", grpc_type="bidi_stream"}}'
        streams = f"sum(grpc_server_started_total{labels}) - sum(grpc_server_handled_total{labels})"
        client = start("etcdctl", tools.ETCD / "etcdctl", f"--endpoints={cluster.urls}", *command)
        wait_until(f"{streams} == 1")
        kill(client)
        wait_until(f"{streams} == 0")


def dead_leader(cluster: Cluster, _: Trial) -> None:
    leader = cluster.find_leader()
    member = f"{cluster.read_id(leader):x}"
    leader.kill()
    # One failure is not enough, because the alert fires only while the counter keeps growing.
    wait_until(f'increase(etcd_network_peer_sent_failures_total{{To="{member}"}}[1m]) > 4')
    wait_for("only the dead member", lambda: {labels["To"] for labels in query(UNREACHABLE)} == {member})
    wait_until(f"changes({ELECTIONS}[5m]) > 0")


def lost_quorum(cluster: Cluster, _: Trial) -> None:
    cluster.find_leader().kill()
    wait_until(NO_LEADER)
    # Unlike etcdctl, curl has no deadline, at which it could cancel the put just before the member fails it.
    client = start("curl", "curl", "--silent", "--data", '{"key":"YQ=="}', f"{cluster.urls}/v3/kv/put")
    wait_until("etcd_server_proposals_failed_total > 0")
    wait_until(f'grpc_server_handled_total{{grpc_method="Put", grpc_code=~"{FAILURES}"}} > 0')
    kill(client)


def slow_disk(cluster: Cluster, trial: Trial) -> None:
    """Restarts the dead members. Only a timed run exceeds the thresholds, because such a start is slow."""
    seconds = 0.6 if trial.timed else 0.1
    run("cc", "-o", "slow_sync", SLOW_SYNC)
    wrapper, program = Path("slow-store").resolve(), shlex.quote(str(trial.store.program))
    wrapper.write_text(f'#!/bin/sh\nexec ./slow_sync {seconds * 1e6:.0f} {program} "$@"\n')
    wrapper.chmod(0o755)
    fast, slow = [node for node in cluster.nodes if not node.process]
    cluster.start_node(fast)
    cluster.wait_until_healthy()
    cluster.store = Store(trial.store.name, wrapper)
    cluster.start_node(slow)
    cluster.wait_until_healthy()
    cluster.etcdctl("put", "color", "red", node=slow)
    cluster.etcdctl("snapshot", "save", "snapshot.db", node=slow)
    instance = slow.client_url.removeprefix("http://")
    for series in [LOG_SYNCS, COMMITS]:
        wait_until(f'histogram_quantile(0.99, {series}{{instance="{instance}"}}) > {seconds}')


def nearly_full_quota(cluster: Cluster, _: Trial) -> None:
    leader = cluster.find_leader()
    for number in itertools.count():
        # The members of etcd have different sizes, and the largest one raises the alarm.
        stored = max(cluster.read_status(node)["dbSize"] for node in cluster.nodes)
        if stored >= 0.955 * QUOTA_BYTES:
            break
        size = min(100_000, (QUOTA_BYTES - stored) // 4)
        cluster.etcdctl("put", f"filler/{number}", "x" * size, node=leader)
    wait_until(NEARLY_FULL)
