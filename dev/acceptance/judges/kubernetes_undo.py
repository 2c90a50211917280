"""`remex kube undo` while the API server and the controllers run. Secrets are encrypted."""

import base64
import json
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from dev.acceptance import tools
from dev.acceptance.api_server import CORE
from dev.acceptance.cluster import Cluster
from dev.acceptance.control_plane import DEPLOYMENTS, ControlPlane, create_pki
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, run, wait_for
from dev.acceptance.trial import Trial
from dev.acceptance.undo import objects

CONTROLLERS = (
    "deployment,replicaset,statefulset,namespace,endpoint,endpointslice,root-ca-cert-publisher,"
    "persistentvolume-binder,pvc-protection,pv-protection"
)
NAMESPACES = "/api/v1/namespaces"
SHOP = f"{NAMESPACES}/shop"
SHOP_APPS = "/apis/apps/v1/namespaces/shop"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
SHOP_LISTS = [
    *(f"{SHOP}/{it}" for it in ["configmaps", "secrets", "serviceaccounts", "persistentvolumeclaims"]),
    *(f"{SHOP}/{it}" for it in ["pods", "services", "endpoints"]),
    *(f"{SHOP_APPS}/{it}" for it in ["deployments", "replicasets", "statefulsets", "controllerrevisions"]),
    "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices",
]
ADDRESS = {"clusterIP": "10.96.0.9", "ports": [{"port": 80}]}
NODE_PORT = {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30009}]}
REPLICAS = 10


def judge(trial: Trial) -> None:
    pki = create_pki()
    api = ControlPlane(pki)
    with Cluster(trial.store, pki=pki) as cluster:
        encryption = f"--encryption-provider-config={write_encryption_config()}"
        api.start_api_server(cluster, encryption, "--delete-collection-workers=16")
        define_widgets(api)
        api.start_controllers(CONTROLLERS, "--pvclaimbinder-sync-period=1s")
        fill_shop(api, 5000 if trial.timed else 100)
        api.deploy("web", replicas=2)
        good = read_revision(cluster)
        shop, widgets = read_uids(api, *SHOP_LISTS), read_uids(api, WIDGETS)
        remex(cluster, "snapshot", "save", "backup")

        api.call("DELETE", SHOP)
        with trial.check("a bad rollout is undone"):
            undo_rollout(api, cluster, good)
        with trial.check("a deleted definition returns with its resources, from a backup"):
            api.kubectl("delete", "crd/widgets.example.com")
            undo(cluster, "crd/widgets.example.com", "--from-backup=backup")
            expect(wait_for("the widgets", lambda: read_uids(api, WIDGETS)), widgets)
        wait_for("the end of the namespace", lambda: api.status_of("GET", SHOP) == 404, 4 * WAIT_SECONDS_MAX)
        with trial.check("a taken name or address is refused"):
            refuse_taken(api, cluster, good)
        api.create(NAMESPACES, "later")
        later = api.create(f"{NAMESPACES}/later/configmaps", "later")

        started = time.monotonic()
        result = undo(cluster, "-n", "shop", f"--to={good}")
        trial.notes.append(f"{result['count']} objects return in {time.monotonic() - started:.0f} s")
        time.sleep(10)
        with trial.check("the garbage collector removes nothing"):
            found = read_uids(api, *SHOP_LISTS, WIDGETS)
            trial.notes.append(f"{len(found - shop - widgets)} surplus objects")
            expect((shop | widgets) - found, set())
            address = api.get(f"/apis/networking.k8s.io/v1/ipaddresses/{ADDRESS['clusterIP']}")
            expect(address["spec"]["parentRef"]["namespace"], "shop")
        with trial.check("no surplus object remains"):
            # A controller that lags behind creates pods, and deletes them when it sees the restored ones.
            wait_for("the earlier objects", lambda: read_uids(api, *SHOP_LISTS) == shop)
        with trial.check("other namespaces are untouched"):
            expect(api.get(f"{NAMESPACES}/later/configmaps/later"), later)
        with trial.check("the restored objects work"):
            use_shop(api)
        with trial.check("the undo is audited, and can be undone"):
            expect(remex(cluster, "audit", "--output=json").count('"kube.undo"'), 3)
            # The way back would refuse to delete a Deployment with a later change.
            api.kubectl("scale", "-n", "shop", "deployment/web-0", f"--replicas={REPLICAS}")
            undo(cluster, str(result["entry"]), "ns,pvc", f"--wait={WAIT_SECONDS_MAX}s")
            expect(api.status_of("GET", SHOP), 404)
            expect(read_uids(api, f"{SHOP}/configmaps", f"{SHOP_APPS}/deployments"), set())
            api.create(f"{CORE}/services", "heir", spec=ADDRESS | NODE_PORT)
        with trial.check("a resource in a dropped version of its CRD is left out"):
            leave_out_dropped_version(api, cluster)
        with trial.check("the Service of the API server does not block an undo, and gets its label back"):
            undo_delete_services(api, cluster)
        with trial.check("a Helm release returns with its ClusterRole"):
            undo_uninstall(api, cluster)
        with trial.check("kubectl accepts the manifests of an undo"):
            apply_manifests(api, cluster)


def remex(cluster: Cluster, *arguments: str) -> str:
    files = (f"--{option}={path}" for option, path in cluster.client_files.items())
    return run(cluster.store.program, f"--endpoint={cluster.urls}", *files, *arguments)


def undo(cluster: Cluster, *arguments: str) -> Any:
    return json.loads(remex(cluster, "kube", "undo", "--yes", "--output=json", *arguments))


def read_revision(cluster: Cluster) -> int:
    return int(json.loads(cluster.etcdctl("get", "/", "--write-out=json"))["header"]["revision"])


def read_uids(api: ControlPlane, *paths: str) -> set[str]:
    items = ((path, item["metadata"]) for path in paths for item in api.get(path)["items"])
    return {f"{path}/{it['name']} {it['uid']}" for path, it in items if "deletionTimestamp" not in it}


def write_encryption_config() -> Path:
    key = {"name": "first", "secret": base64.b64encode(secrets.token_bytes(32)).decode()}
    resources = [{"resources": ["secrets"], "providers": [{"aesgcm": {"keys": [key]}}]}]
    kind = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    path = Path("encryption.json")
    path.write_text(json.dumps({**kind, "resources": resources}))
    return path


def define_widgets(api: ControlPlane) -> None:
    api.call("POST", DEFINITIONS, objects.definition("example.com", "v1"))
    for name in ["one", "two"]:
        wait_for("a widget", partial(api.create, WIDGETS, name, apiVersion="example.com/v1", kind="Widget"))


def describe_workload(name: str, replicas: int) -> dict[str, object]:
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": name, "image": name}]}}
    return {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": pod}


def fill_shop(api: ControlPlane, count: int) -> None:
    """Creates a namespace with at least this number of objects, of which a fifth are pods."""
    api.create(NAMESPACES, "shop")
    wait_for("the service account", lambda: api.get(f"{SHOP}/serviceaccounts/default"))
    deployments = count // 5 // REPLICAS
    for name in (f"web-{number}" for number in range(deployments)):
        api.create(f"{SHOP_APPS}/deployments", name, spec=describe_workload(name, REPLICAS))
    database = api.create(f"{SHOP_APPS}/statefulsets", "db", spec=describe_workload("db", 1))
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": database["metadata"]["uid"]}
    secret = {"metadata": {"name": "db", "ownerReferences": [owner]}, "data": {"password": "b2xk"}}
    api.call("POST", f"{SHOP}/secrets", secret)
    api.create(f"{SHOP}/services", "web", spec={**ADDRESS, **NODE_PORT, "selector": {"app": "web-0"}})
    access, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
    volume = {**access, "capacity": size, "csi": {"driver": "example.com", "volumeHandle": "disk"}}
    api.create("/api/v1/persistentvolumes", "disk", spec=volume)
    api.create(f"{SHOP}/persistentvolumeclaims", "db", spec={**access, "resources": {"requests": size}})
    names = (f"config-{number}" for number in range(count - deployments * (REPLICAS + 2)))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(partial(api.create, f"{SHOP}/configmaps", data={"text": "x" * 1000}), names))
    wait_for("the pods", lambda: len(api.list_names(f"{SHOP}/pods")) == deployments * REPLICAS + 1)
    wait_for("the certificate", lambda: api.get(f"{SHOP}/configmaps/kube-root-ca.crt"))
    wait_for("objects of each kind", lambda: all(api.list_names(path, limit=1) for path in SHOP_LISTS))
    wait_until_bound(api)


def wait_until_bound(api: ControlPlane) -> None:
    paths = [f"{SHOP}/persistentvolumeclaims/db", "/api/v1/persistentvolumes/disk"]
    wait_for("a bound volume", lambda: all(api.get(path)["status"]["phase"] == "Bound" for path in paths))


def undo_rollout(api: ControlPlane, cluster: Cluster, good: int) -> None:
    def read_images() -> list[str]:
        return [pod["spec"]["containers"][0]["image"] for pod in api.get(f"{CORE}/pods")["items"]]

    spec = api.get(f"{DEPLOYMENTS}/web")["spec"]
    api.kubectl("set", "image", "deployment/web", "web=bad")
    wait_for("a bad pod", lambda: "bad" in read_images())
    result = undo(cluster, "-n", "default", f"--to={good}")
    expect([it["object"] for it in result["objects"]], ["deployment/web"])
    restored = api.get(f"{DEPLOYMENTS}/web")
    expect((restored["spec"], restored["metadata"]["generation"]), (spec, 3))
    # Without a kubelet, the pods never become ready, and the rollout would not continue.
    ready = json.dumps({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    for pod in api.get(f"{CORE}/pods")["items"]:
        if pod["spec"]["containers"][0]["image"] == "web":
            api.kubectl("patch", "pod", pod["metadata"]["name"], "--subresource=status", "--patch", ready)
    wait_for("the good pods", lambda: read_images() == ["web", "web"])


def refuse_taken(api: ControlPlane, cluster: Cluster, good: int) -> None:
    api.create(f"{CORE}/services", "rival", spec=ADDRESS | NODE_PORT)
    api.call("DELETE", f"{DEPLOYMENTS}/web")
    api.create(DEPLOYMENTS, "web", spec=describe_workload("web", 0))
    for namespace, reasons in [("shop", ["10.96.0.9", "30009", "rival"]), ("default", ["deployment/web"])]:
        try:
            undo(cluster, "-n", namespace, f"--to={good}")
        except Failure as failure:
            if not all(reason in str(failure) for reason in ["has been taken", *reasons]):
                raise
        else:
            raise Failure(f"the undo of {namespace} was not refused")
    api.call("DELETE", f"{CORE}/services/rival")


def use_shop(api: ControlPlane) -> None:
    expect(api.get(f"{SHOP}/secrets/db")["data"], {"password": "b2xk"})
    for spec in [ADDRESS, NODE_PORT]:
        expect(api.status_of("POST", f"{CORE}/services", {"metadata": {"name": "rival"}, "spec": spec}), 422)
    api.kubectl("scale", "-n", "shop", "deployment/web-0", f"--replicas={REPLICAS + 1}")
    wait_for("a new pod", lambda: len(api.list_names(f"{SHOP}/pods", labelSelector="app=web-0")) > REPLICAS)
    wait_until_bound(api)


def leave_out_dropped_version(api: ControlPlane, cluster: Cluster) -> None:
    group = "old.example.com"
    widgets = f"/apis/{group}/v1beta1/namespaces/later/widgets"
    api.call("POST", DEFINITIONS, objects.definition(group, "v1beta1"))
    wait_for("a widget", lambda: api.call("POST", widgets, objects.widget(f"{group}/v1beta1", "old")))
    good = read_revision(cluster)
    api.call("DELETE", f"{widgets}/old")
    api.call("DELETE", f"{NAMESPACES}/later/configmaps/later")
    patch = partial(api.kubectl, "patch", f"crd/widgets.{group}", "--type=merge", "--patch")
    patch(json.dumps(objects.definition(group, "v1beta1", "v1")))
    patch(json.dumps({"status": {"storedVersions": ["v1"]}}), "--subresource=status")
    patch(json.dumps(objects.definition(group, "v1")))
    result = undo(cluster, "-n", "later", f"--to={good}", "--dry-run")
    expect([it["object"] for it in result["objects"]], ["configmap/later"])
    expect(([it["name"] for it in result["left_out"]], result["complete"]), (["old"], False))
    try:
        undo(cluster, "-n", "later", f"--to={good}")
    except Failure as failure:
        expect("is incomplete" in str(failure), True)
    else:
        raise Failure("the incomplete undo has the exit code 0")
    expect(wait_for("a list of widgets", lambda: api.get(f"/apis/{group}/v1/widgets"))["items"], [])


def undo_delete_services(api: ControlPlane, cluster: Cluster) -> None:
    api.kubectl("label", "service/kubernetes", "team=platform")
    good = read_revision(cluster)
    api.kubectl("delete", "services", "--all")
    wait_for("a new Service", lambda: api.get(f"{CORE}/services/kubernetes"))
    undo(cluster, "-n", "default", f"--to={good}")
    expect(api.list_names(f"{CORE}/services"), ["heir", "kubernetes"])
    expect(api.list_names(f"{CORE}/services", labelSelector="team=platform"), ["kubernetes"])


def undo_uninstall(api: ControlPlane, cluster: Cluster) -> None:
    """Remex cannot read the record of the release, because it is a Secret."""
    helm = partial(run, tools.HELM, "--kubeconfig=kubeconfig", "--namespace=later")
    objects.write_chart(Path("chart"), objects.permit_listing_nodes("shop", "later"))
    helm("install", "shop", "./chart")
    good = read_revision(cluster)
    helm("uninstall", "shop")
    api.create(f"{NAMESPACES}/later/configmaps", "newer")
    undo(cluster, "-n", "later", "--release=shop", f"--to={good}")
    wait_for(
        "the permission", lambda: api.kubectl("get", "nodes", "--as=system:serviceaccount:later:web") == ""
    )
    expect(json.loads(helm("status", "shop", "--output=json"))["info"]["status"], "deployed")
    api.get(f"{NAMESPACES}/later/configmaps/newer")


def apply_manifests(api: ControlPlane, cluster: Cluster) -> None:
    deployments = "/apis/apps/v1/namespaces/later/deployments"
    spec = api.create(deployments, "web", spec=describe_workload("web", 1))["spec"]
    good = read_revision(cluster)
    api.call("DELETE", f"{deployments}/web")
    manifests = remex(cluster, "kube", "undo", "-n", "later", f"--to={good}", "--manifests")
    expect(api.list_names(deployments), [])
    Path("undo.yaml").write_text(manifests)
    api.kubectl("apply", "--filename=undo.yaml")
    expect(api.get(f"{deployments}/web")["spec"], spec)
