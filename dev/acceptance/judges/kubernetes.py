"""A control plane of Kubernetes on three nodes, with TLS and client certificates."""

import base64
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from pathlib import Path

import requests

from dev.acceptance.api_server import CORE, names_in
from dev.acceptance.cluster import Cluster
from dev.acceptance.control_plane import DEPLOYMENTS, ControlPlane, create_pki
from dev.acceptance.processes import Failure, expect, wait_for
from dev.acceptance.trial import Trial

# The API server answers most reads of config maps from its cache. Every read of secrets reaches the store.
CACHED = f"{CORE}/configmaps"
UNCACHED = f"{CORE}/secrets"
API_SERVER_OPTIONS = [
    "--watch-cache-sizes=secrets#0",
    "--etcd-compaction-interval=15s",
    "--event-ttl=3s",
    "--lease-reuse-duration-seconds=1",
]
CREATES_DURING_FAILOVER = 600
CREATE_SECONDS_MAX = 2


def judge(trial: Trial) -> None:
    pki = create_pki()
    api = ControlPlane(pki)
    with Cluster(trial.store, pki=pki) as cluster:
        api.start_api_server(cluster, *API_SERVER_OPTIONS)
        first_version = api.create(UNCACHED, "first")["metadata"]["resourceVersion"]
        with trial.check("the store refuses a client without a certificate"):
            refuse_anonymous_client(cluster)
        for path, source in [(CACHED, "cache"), (UNCACHED, "store")]:
            with trial.check(f"a stale update conflicts ({source})"):
                update_twice(api, path)
            with trial.check(f"the pages of a list show one moment ({source})"):
                list_in_pages(api, path)
            with trial.check(f"a watch sees each change in order ({source})"):
                watch_changes(api, path)
        with trial.check("an object of 1 MB with the longest name is stored"):
            store_large_object(api)
        with trial.check("the cache lists an idle resource while another one is written"):
            list_idle_resource(api)
        with trial.check("controllers create pods and collect them"):
            collect_garbage(api)
        with trial.check("an event expires with its lease"):
            expire_event(api)
        with trial.check("a compacted version is gone"):
            old_list = f"{UNCACHED}?resourceVersion={first_version}&resourceVersionMatch=Exact"
            wait_for("status 410", lambda: api.status_of("GET", old_list) == 410)
        with trial.check("no create is lost or late in a list while the leader is killed"):
            seconds = create_during_failover(api, cluster)
            trial.notes.append(f"slowest create {seconds:.1f} s")
            if trial.timed:
                with trial.check(f"no create takes more than {CREATE_SECONDS_MAX} s"):
                    if seconds > CREATE_SECONDS_MAX:
                        raise Failure(f"the slowest create took {seconds:.1f} s")
        with trial.check("an API server that outlives a restore lists again"):
            outlive_restore(api, cluster)


def refuse_anonymous_client(cluster: Cluster) -> None:
    url = f"{cluster.nodes[0].client_url}/version"
    cacert, cert, key = (str(cluster.client_files[name]) for name in ["cacert", "cert", "key"])
    expect(requests.get(url, verify=cacert, cert=(cert, key), timeout=60).status_code, 200)
    try:
        response = requests.get(url, verify=cacert, timeout=60)
    except requests.ConnectionError:
        return
    raise Failure(f"the store responded with status {response.status_code}")


def update_twice(api: ControlPlane, path: str) -> None:
    created = api.create(path, "conflict")
    expect(api.status_of("POST", path, {"metadata": {"name": "conflict"}}), 409)
    expect(api.status_of("PUT", f"{path}/conflict", created | {"data": {"turn": "MQ=="}}), 200)
    expect(api.status_of("PUT", f"{path}/conflict", created | {"data": {"turn": "Mg=="}}), 409)
    expect(api.get(f"{path}/conflict")["data"], {"turn": "MQ=="})


def list_in_pages(api: ControlPlane, path: str) -> None:
    for number in range(20):
        api.create(path, f"page-{number:02}")
    before = api.list_names(path)
    page = api.get(path, limit=7)
    api.create(path, "page-99")
    api.call("DELETE", f"{path}/page-15")
    listed = names_in(page)
    while token := page["metadata"].get("continue"):
        expect(page["metadata"]["remainingItemCount"], len(before) - len(listed))
        page = api.get(path, **{"limit": 7, "continue": token})
        listed += names_in(page)
    expect(listed, before)
    expect(set(api.list_names(path)) ^ set(before), {"page-15", "page-99"})


def watch_changes(api: ControlPlane, path: str) -> None:
    events = api.watch(path)
    created = api.create(path, "watched")
    api.call("PUT", f"{path}/watched", created | {"data": {"turn": "MQ=="}})
    api.call("DELETE", f"{path}/watched")
    expect(list(islice(events, 3)), [("ADDED", "watched"), ("MODIFIED", "watched"), ("DELETED", "watched")])


def store_large_object(api: ControlPlane) -> None:
    name, data = "x" * 253, {"bundle": base64.b64encode(random.randbytes(1_000_000)).decode()}
    api.create(UNCACHED, name, data=data)
    expect(api.get(f"{UNCACHED}/{name}")["data"], data)
    api.call("DELETE", f"{UNCACHED}/{name}")


def list_idle_resource(api: ControlPlane) -> None:
    """Only a progress notification tells the cache that it is current. Without one, the API server waits,
    and then reads from the store. Its metrics show which of the two has happened."""
    for number in range(10):
        api.create(CACHED, f"busy-{number}")
        expect(api.list_names(f"{CORE}/podtemplates"), [])
    served = r'_consistent_read_total\{fallback="false",[^}]*resource="podtemplates",success="true"\}'
    if not re.search(served, api.call("GET", "/metrics").text):
        raise Failure("the cache served none of the lists")


def collect_garbage(api: ControlPlane) -> None:
    api.start_controllers()
    api.deploy("web", replicas=20)
    api.call("DELETE", f"{DEPLOYMENTS}/web")
    wait_for("the deletion of the pods", lambda: not api.list_names(f"{CORE}/pods"))
    api.stop("kube-controller-manager")


def expire_event(api: ControlPlane) -> None:
    path = "/api/v1/namespaces/kube-public/events"
    events = api.watch(path)
    api.create(path, "brief", involvedObject={"namespace": "kube-public", "kind": "Pod", "name": "web"})
    expect(list(islice(events, 2)), [("ADDED", "brief"), ("DELETED", "brief")])


def create_during_failover(api: ControlPlane, cluster: Cluster) -> float:
    """Returns the duration of the slowest create in seconds, including its retries."""
    names = [f"failover-{number:04}" for number in range(CREATES_DURING_FAILOVER)]
    events = api.watch(CACHED)
    leader = cluster.find_leader()

    def create(name: str) -> float:
        if name == names[len(names) // 3]:
            leader.kill()
        started = time.monotonic()
        # After a lost response, the retry finds that the object exists.
        wait_for(name, lambda: api.status_of("POST", CACHED, {"metadata": {"name": name}}) in (201, 409))
        seconds = time.monotonic() - started
        page = wait_for("a list", lambda: api.get(CACHED, fieldSelector=f"metadata.name={name}"))
        expect(names_in(page), [name])
        return seconds

    with ThreadPoolExecutor(9) as pool:
        seen = pool.submit(lambda: sorted(islice(events, len(names))))
        slowest = max(pool.map(create, names))
        expect(seen.result(), [("ADDED", name) for name in names])
    keys = cluster.etcdctl("get", "--prefix", "--keys-only", "/registry/configmaps/default/failover-")
    expect([key.rpartition("/")[2] for key in keys.split()], names)
    return slowest


def outlive_restore(api: ControlPlane, cluster: Cluster) -> None:
    def list_cache() -> set[str]:
        return set(api.list_names(CACHED, resourceVersion=0))

    api.create(CACHED, "before-backup")
    cluster.etcdctl("snapshot", "save", "backup", node=cluster.find_leader())
    api.create(CACHED, "after-backup")
    wait_for("the object in the cache", lambda: "after-backup" in list_cache())
    cluster.restore(Path("backup"))
    wait_for("the cache to drop the lost object", lambda: "after-backup" not in list_cache())
    api.create(CACHED, "after-restore")
    wait_for("the new object in the cache", lambda: {"before-backup", "after-restore"} <= list_cache())
