"""Descriptions of objects. Each pod runs a web server, whose page shows what its process has read."""

import json
from pathlib import Path
from typing import Any

from dev.acceptance.nodes.images import BUSYBOX

Object = dict[str, Any]

NODE_NAME = "n1"
PORT = 8080
API_VERSIONS = {
    "ClusterRole": "rbac.authorization.k8s.io/v1",
    "ClusterRoleBinding": "rbac.authorization.k8s.io/v1",
    "CronJob": "batch/v1",
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "DaemonSet": "apps/v1",
    "Deployment": "apps/v1",
    "Job": "batch/v1",
    "ReplicaSet": "apps/v1",
    "StatefulSet": "apps/v1",
}
# Each of these commands creates the page.
SHOW_VARIABLE = 'echo -n "$PAGE" > /tmp/index.html'
SHOW_FILE = "cp /data/PAGE /tmp/index.html"
SHOW_TOKEN = "ln -s /var/run/secrets/kubernetes.io/serviceaccount/token /tmp/index.html"
SHOW_DATA = "touch /data/PAGE; ln -s /data/PAGE /tmp/index.html"


def describe(kind: str, name: str, **fields: object) -> Object:
    metadata = {"name": name, "labels": {"app": name}}
    return {"apiVersion": API_VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}


def config_map(name: str, page: str, **fields: object) -> Object:
    return describe("ConfigMap", name, data={"PAGE": page}, **fields)


def secret(name: str, page: str, **fields: object) -> Object:
    return describe("Secret", name, stringData={"PAGE": page}, **fields)


def service(name: str, **spec: object) -> Object:
    ports = [{"port": 80, "targetPort": PORT}]
    return describe("Service", name, spec={"selector": {"app": name}, "ports": ports, **spec})


def serve(prepare: str, **fields: object) -> Object:
    """Returns the spec of a pod. The fields belong to its container."""
    command = ["sh", "-c", f"{prepare}; exec httpd -f -p {PORT} -h /tmp"]
    container = {"name": "main", "image": BUSYBOX, "imagePullPolicy": "Never", "command": command, **fields}
    return {"containers": [container], "terminationGracePeriodSeconds": 1}


def serve_text(page: str) -> Object:
    return serve(SHOW_VARIABLE, env=[{"name": "PAGE", "value": page}])


def serve_config_map(name: str) -> Object:
    return serve(SHOW_VARIABLE, envFrom=[{"configMapRef": {"name": name}}])


def serve_volume(prepare: str, **source: object) -> Object:
    """Without a source, the volume must come from a StatefulSet."""
    spec = serve(prepare, volumeMounts=[{"name": "data", "mountPath": "/data"}])
    if source:
        spec["volumes"] = [{"name": "data", **source}]
    return spec


def with_grace(spec: Object, seconds: int) -> Object:
    """The web server ignores SIGTERM, so a deleted pod is terminating for this time."""
    return {**spec, "terminationGracePeriodSeconds": seconds}


def pod(name: str, spec: Object) -> Object:
    return describe("Pod", name, spec=spec)


def workload(kind: str, name: str, pod_spec: Object, **fields: object) -> Object:
    labels = {"app": name}
    selector = labels if kind == "ReplicationController" else {"matchLabels": labels}
    template = {"metadata": {"labels": labels}, "spec": pod_spec}
    return describe(kind, name, spec={"selector": selector, "template": template, **fields})


def application(name: str, pod_spec: Object, kind: str = "Deployment", **fields: object) -> list[Object]:
    return [workload(kind, name, pod_spec, **fields), service(name)]


def claim_spec(storage_class: str) -> Object:
    resources = {"requests": {"storage": "1Mi"}}
    return {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "resources": resources}


def database(storage_class: str, grace_seconds: int, **retention: str) -> list[Object]:
    return application(
        "db",
        with_grace(serve_volume(SHOW_DATA), grace_seconds),
        "StatefulSet",
        replicas=2,
        serviceName="db",
        persistentVolumeClaimRetentionPolicy=retention,
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": claim_spec(storage_class)}],
    )


def definition(group: str, *versions: str) -> Object:
    """Returns the CRD of widgets, which are stored in the last of these versions."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [
            {"name": it, "served": True, "storage": it == versions[-1], "schema": schema} for it in versions
        ],
    }
    return describe("CustomResourceDefinition", f"widgets.{group}", spec=spec)


def widget(api_version: str, name: str, size: int = 1) -> Object:
    return {**describe("Widget", name, spec={"size": size}), "apiVersion": api_version}


def permit_listing_nodes(name: str, namespace: str) -> list[Object]:
    """Returns the service account `web`, and a ClusterRole and its binding with this name."""
    rule = {"apiGroups": [""], "resources": ["nodes"], "verbs": ["list"]}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
    account = {"kind": "ServiceAccount", "name": "web", "namespace": namespace}
    return [
        describe("ServiceAccount", "web"),
        describe("ClusterRole", name, rules=[rule]),
        describe("ClusterRoleBinding", name, roleRef=role, subjects=[account]),
    ]


def owned_by(owner: Object, dependent: Object) -> Object:
    """`owner` must come from the API server, because the reference needs its UID."""
    reference = {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
    }
    return {**dependent, "metadata": {**dependent["metadata"], "ownerReferences": [reference]}}


def write_chart(folder: Path, templates: list[Object]) -> None:
    (folder / "templates").mkdir(parents=True)
    (folder / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0"}))
    for number, template in enumerate(templates):
        (folder / f"templates/{number}.yaml").write_text(json.dumps(template))
