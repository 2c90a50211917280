"""Moves a running control plane of Kubernetes from etcd to Remex and back, with the steps of the guide."""

import json
import re
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path
from typing import Any

from dev.acceptance.api_clients import CONFIG_MAPS, Clients
from dev.acceptance.api_server import CORE
from dev.acceptance.cluster import REAL_ETCD, Cluster, Node, Store
from dev.acceptance.control_plane import DEPLOYMENTS, ControlPlane, create_pki
from dev.acceptance.processes import WAIT_SECONDS_MAX, expect, wait_for
from dev.acceptance.trial import Trial

KINDS = (
    "namespaces,configmaps,secrets,serviceaccounts,services,pods,deployments,replicasets,events,"
    "roles,rolebindings,clusterroles,clusterrolebindings,customresourcedefinitions,feathers"
)
FEATHERS = "/apis/birds.test/v1/feathers"


def judge(trial: Trial) -> None:
    if not trial.store.is_remex:
        trial.notes.append("does not apply, because it needs both stores")
        return
    pki = create_pki()
    api = ControlPlane(pki)
    with Cluster(REAL_ETCD, pki=pki) as cluster:
        api.start_api_server(cluster)
        api.start_controllers()
        define_custom_resource(api)
        populate(api, "first")
        clients = Clients(api, "written", pause_seconds=0.05)
        members = cluster.etcdctl("member", "list")

        check_move(trial, api, cluster, clients, lambda: swap_in_turn(cluster, trial.store, clients))
        with trial.check("the watcher continues after the swap without listing again"):
            expect(clients.lists, 1)
        with trial.check("the members keep their ids, names and URLs"):
            expect(cluster.etcdctl("member", "list"), members)
        check_move(trial, api, cluster, clients, lambda: go_back(cluster))
        trial.notes.append(f"{len(clients.acknowledged)} writes; lists of the watcher: {clients.lists}")


def swap_in_turn(cluster: Cluster, remex: Store, clients: Clients) -> None:
    """The first member stops cleanly and then lags. The others crash while they are written."""
    cluster.store = remex
    first, *others = cluster.nodes
    # A request that a stopping leader drops would only make the acceptance test wait for its timeout.
    cluster.make_leader(others[-1])
    stop(first)
    cluster.start_node(first, options=["--adopt"])
    clients.wait_for_writes()
    for node in others:
        node.kill()
        cluster.start_node(node, options=["--adopt"])


def go_back(cluster: Cluster) -> None:
    """Moves Remex to ports that no client knows, so that the snapshot has every acknowledged write."""
    urls = [node.client_url for node in cluster.nodes]
    for number, node in enumerate(cluster.nodes):
        node.kill()
        node.client_url = f"https://127.0.0.1:{12379 + number}"
        cluster.start_node(node)
    cluster.wait_until_healthy()
    snapshot = Path("remex.db")
    cluster.etcdctl("snapshot", "save", snapshot, node=cluster.nodes[0])
    cluster.store = REAL_ETCD
    for node, url in zip(cluster.nodes, urls, strict=True):
        node.kill()
        node.client_url = url
        node.data.rename(node.data.with_suffix(".remex"))
        cluster.restore_for_etcd(node, snapshot, "--initial-cluster-token=back")
    for node in cluster.nodes:
        cluster.start_node(node)


def check_move(
    trial: Trial, api: ControlPlane, cluster: Cluster, clients: Clients, move: Callable[[], None]
) -> None:
    clients.wait_for_writes()
    before, leases = get_objects(api), wait_for("events", lambda: get_event_leases(cluster))
    move()
    cluster.wait_until_healthy()
    clients.wait_for_writes()
    store, acknowledged = cluster.store.name, clients.acknowledged.copy()
    with trial.check(f"{store} has every acknowledged write, and the versions have only risen"):
        # The API server could still have a lost object in its cache.
        stored = get_stored_versions(cluster, "/registry/configmaps/default/")
        expect(acknowledged.items() - stored.items(), set())
        versions = list(map(int, acknowledged.values()))
        expect(versions, sorted(set(versions)))
    with trial.check(f"kubectl get shows the same objects on {store}, with the same versions"):
        after = get_objects(api)
        expect([name for name in before if after.get(name) != before[name]], [])
        expect(
            [name for name in after.keys() - before.keys() if not re.search("^Event/|/written-", name)], []
        )
        kept = set(get_stored_versions(cluster, "/registry/").values())
        expect([name for name, it in before.items() if it["metadata"]["resourceVersion"] not in kept], [])
    with trial.check(f"events keep their leases on {store}"):
        expect(leases.items() - get_event_leases(cluster).items(), set())
        listed = cluster.etcdctl("lease", "list").split()
        expect({f"{lease:016x}" for lease in leases.values()} - set(listed), set())
    with trial.check(f"the watcher continues or lists again on {store}"):
        wait_for("all writes at the watcher", lambda: acknowledged.items() <= clients.watched.copy().items())
    with trial.check(f"an object that was read earlier can be updated on {store}, and controllers continue"):
        api.call(
            "PUT", f"{CONFIG_MAPS}/first-0", before["ConfigMap/default/first-0"] | {"data": {"store": store}}
        )
        populate(api, store)


def stop(node: Node) -> None:
    if node.process:
        node.process.terminate()
        node.process.wait(WAIT_SECONDS_MAX)


def get_stored_versions(cluster: Cluster, prefix: str) -> dict[str, str]:
    listing = json.loads(cluster.etcdctl("get", "--prefix", prefix, "--keys-only", "--write-out=json"))
    return {
        b64decode(it["key"]).decode().removeprefix(prefix): str(it["mod_revision"]) for it in listing["kvs"]
    }


def populate(api: ControlPlane, prefix: str) -> None:
    for number in range(20):
        api.create(f"{CORE}/configmaps", f"{prefix}-{number}", data={"text": "x" * number**4})
        api.create(f"{CORE}/secrets", f"{prefix}-{number}", stringData={"password": str(number)})
    api.create(f"{CORE}/services", prefix, spec={"ports": [{"port": 80}]})
    # The controllers also write events, which have leases.
    api.deploy(prefix, replicas=5)
    # This status is the last change that the controllers make.
    wait_for("the status", lambda: api.get(f"{DEPLOYMENTS}/{prefix}")["status"].get("updatedReplicas") == 5)


def define_custom_resource(api: ControlPlane) -> None:
    schema = {"type": "object", "properties": {"color": {"type": "string"}}}
    spec = {
        "group": "birds.test",
        "scope": "Cluster",
        "names": {"kind": "Feather", "plural": "feathers"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}],
    }
    api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "feathers.birds.test", spec=spec)
    wait_for("the custom resource", lambda: api.get(FEATHERS))
    api.create(FEATHERS, "tail", apiVersion="birds.test/v1", kind="Feather", color="blue")


def get_objects(api: ControlPlane) -> dict[str, Any]:
    listing = wait_for("all kinds", lambda: api.kubectl("get", KINDS, "--all-namespaces", "--output=json"))
    return {
        f"{item['kind']}/{item['metadata'].get('namespace')}/{item['metadata']['name']}": item
        for item in json.loads(listing)["items"]
    }


def get_event_leases(cluster: Cluster) -> dict[str, int]:
    events = json.loads(cluster.etcdctl("get", "--prefix", "/registry/events/", "--write-out=json"))
    return {event["key"]: event["lease"] for event in events["kvs"]}
