"""A web server in three pods, behind a Service. Its page comes from a ConfigMap."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event, Thread

import requests

from dev.acceptance.nodes import images
from dev.acceptance.nodes.kubeadm import KubeadmCluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, wait_for

NAMESPACE = "shop"
NODE_PORT = 30080
VISIT_PAUSE_SECONDS = 0.5
SERVE = 'echo -n "$PAGE" > /tmp/index.html; exec httpd -f -p 8080 -h /tmp'


class Shop:
    def __init__(self, cluster: KubeadmCluster) -> None:
        self._cluster = cluster
        self._page = ""

    def publish(self, page: str) -> None:
        """Rolls out new pods. This needs the controllers, the scheduler, the kubelets, kube-proxy and DNS."""
        self._page = page
        self._cluster.apply(*describe_objects(page))
        self._kubectl("rollout", "status", "deployment/web", "--timeout=5m")
        wait_for("the end of the earlier pods", lambda: len(self.list_containers()) == 3)
        wait_for(f"the page {page!r} at the node port", lambda: self._fetch() == page)
        by_name = [
            "exec",
            "deployment/web",
            "--",
            "wget",
            "-qO-",
            f"http://web.{NAMESPACE}.svc.cluster.local",
        ]
        wait_for(f"the page {page!r} by the name of its Service", lambda: self._kubectl(*by_name) == page)

    def list_containers(self) -> dict[str, list[str]]:
        """Returns the ids of the containers of each pod. A restart changes them."""
        pods = json.loads(self._kubectl("get", "pods", "--output=json"))["items"]
        return {
            pod["metadata"]["uid"]: [
                it.get("containerID") for it in pod["status"].get("containerStatuses", [])
            ]
            for pod in pods
        }

    @contextmanager
    def visit(self) -> Iterator[list[str]]:
        """Fetches the page during the whole block, and collects the failures."""
        failures: list[str] = []
        ended = Event()

        def repeat() -> None:
            while not ended.wait(VISIT_PAUSE_SECONDS):
                try:
                    expect(self._fetch(), self._page)
                except (Failure, OSError) as error:
                    failures.append(str(error))

        visitor = Thread(target=repeat, daemon=True)
        visitor.start()
        try:
            yield failures
        finally:
            ended.set()
        visitor.join()

    def _fetch(self) -> str:
        return requests.get(
            f"http://{self._cluster.first.address}:{NODE_PORT}", timeout=WAIT_SECONDS_MAX
        ).text

    def _kubectl(self, *arguments: str) -> str:
        return self._cluster.kubectl(f"--namespace={NAMESPACE}", *arguments)


def describe_objects(page: str) -> list[object]:
    metadata = {"name": "web", "namespace": NAMESPACE}
    labels = {"app": "web"}
    container = {
        "name": "web",
        "image": images.BUSYBOX,
        "command": ["sh", "-c", SERVE],
        "envFrom": [{"configMapRef": {"name": "web"}}],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 30},
    }
    pod = {
        # A new annotation starts a rollout.
        "metadata": {"labels": labels, "annotations": {"page": page}},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 1},
    }
    strategy = {"rollingUpdate": {"maxSurge": 3}}
    deployment = {"replicas": 3, "selector": {"matchLabels": labels}, "strategy": strategy, "template": pod}
    port = {"port": 80, "targetPort": 8080, "nodePort": NODE_PORT}
    service = {"type": "NodePort", "selector": labels, "ports": [port]}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"PAGE": page}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": deployment},
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
    ]
