"""Moves a populated control plane of Kubernetes from a real etcd to Remex, while it is being written."""

import json
from typing import Any

from dev.acceptance.cluster import REAL_ETCD, Cluster
from dev.acceptance.control_plane import CORE, ControlPlane, create_pki
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, Process, expect, log_of, start, wait_for
from dev.acceptance.trial import Trial

KINDS = (
    "namespaces,configmaps,secrets,serviceaccounts,services,pods,deployments,replicasets,events,"
    "roles,rolebindings,clusterroles,clusterrolebindings,customresourcedefinitions,feathers"
)
FEATHERS = "/apis/birds.test/v1/feathers"


def judge(trial: Trial) -> None:
    if not trial.store.is_remex:
        trial.notes.append("does not apply, because only Remex imports")
        return
    pki = create_pki()
    api = ControlPlane(pki)
    with Cluster(trial.store, pki=pki) as remex:
        with Cluster(REAL_ETCD, pki=pki, port=12379) as etcd:
            api.start_api_server(etcd)
            api.start_controllers()
            populate(api, "early")
            importer = start_import(etcd, remex)
            populate(api, "late")
            define_custom_resource(api)
            api.call("DELETE", f"{CORE}/configmaps/early-0")
            api.call(
                "PUT", f"{CORE}/configmaps/early-1", {"metadata": {"name": "early-1"}, "data": {"a": "b"}}
            )

            api.stop("kube-controller-manager")
            before = wait_for("the last write", lambda: get_settled_objects(api))
            api.stop("kube-apiserver")
            importer.terminate()
            expect(importer.wait(WAIT_SECONDS_MAX), 0)
            leases = get_event_leases(etcd)
            revision = etcd.read_status(etcd.find_leader())["header"]["revision"]

        api.start_api_server(remex)
        with trial.check("kubectl get shows the same objects, with the same versions"):
            after = get_objects(api)
            expect([name for name in before if after.get(name) != before[name]], [])
            # An API server can report its own start with an event.
            expect([name for name in after if name not in before and not name.startswith("Event/")], [])
            trial.notes.append(f"{len(before)} objects")
        with trial.check("events keep their leases"):
            moved = get_event_leases(remex)
            expect({key: moved.get(key) for key in leases}, leases)
            expect(
                {f"{lease:016x}" for lease in leases.values()} - set(remex.etcdctl("lease", "list").split()),
                set(),
            )
        with trial.check("an object that was read from etcd can be updated, and its version rises"):
            update = before["ConfigMap/default/late-0"] | {"data": {"store": "remex"}}
            version = int(
                api.call("PUT", f"{CORE}/configmaps/late-0", update).json()["metadata"]["resourceVersion"]
            )
            if version <= revision:
                raise Failure(f"the version {version} is not above the revision {revision} of etcd")
        with trial.check("controllers continue"):
            api.start_controllers()
            api.deploy("moved", replicas=3)


def populate(api: ControlPlane, prefix: str) -> None:
    for number in range(20):
        api.create(f"{CORE}/configmaps", f"{prefix}-{number}", data={"text": "x" * number**4})
        api.create(f"{CORE}/secrets", f"{prefix}-{number}", stringData={"password": str(number)})
    api.create(f"{CORE}/services", prefix, spec={"ports": [{"port": 80}]})
    # The controllers also write events, which have leases.
    api.deploy(prefix, replicas=5)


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


def start_import(etcd: Cluster, remex: Cluster) -> Process:
    importer = start(
        "import",
        remex.store.program,
        *["import", "--from", "etcd", etcd.urls, "--follow", "--endpoint", remex.urls],
        *(f"--source-{option}={path}" for option, path in etcd.client_files.items()),
        *(f"--{option}={path}" for option, path in remex.client_files.items()),
    )
    wait_for("the copy", lambda: importer.poll() is not None or "in sync" in log_of("import").read_text())
    expect(importer.poll(), None)
    return importer


def get_objects(api: ControlPlane) -> dict[str, Any]:
    listing = wait_for("all kinds", lambda: api.kubectl("get", KINDS, "--all-namespaces", "--output=json"))
    return {
        f"{item['kind']}/{item['metadata'].get('namespace')}/{item['metadata']['name']}": item
        for item in json.loads(listing)["items"]
    }


def get_settled_objects(api: ControlPlane) -> dict[str, Any] | None:
    objects = get_objects(api)
    return objects if objects == get_objects(api) else None


def get_event_leases(cluster: Cluster) -> dict[str, int]:
    events = json.loads(cluster.etcdctl("get", "--prefix", "/registry/events/", "--write-out=json"))
    return {event["key"]: event["lease"] for event in events["kvs"]}
