"""The API server and the controller manager of Kubernetes, with the certificates of kubeadm."""

import json
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import requests

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, Process, kill, run, start, wait_for

URL = "https://127.0.0.1:6443"
CORE = "/api/v1/namespaces/default"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def create_pki() -> Path:
    pki = Path("pki").resolve()
    version = run(tools.KUBERNETES / "kubeadm", "version", "--output=short").strip()
    run(
        tools.KUBERNETES / "kubeadm",
        *["init", "phase", "certs", "all", f"--cert-dir={pki}"],
        # Without a version, kubeadm would ask a server for the newest one.
        f"--kubernetes-version={version}",
        # kubeadm refuses a loopback address here. This is the address that .ci/isolated provides.
        "--apiserver-advertise-address=198.51.100.2",
        "--apiserver-cert-extra-sans=127.0.0.1",
    )
    return pki


class ControlPlane:
    """Starts the programs, and sends requests as an administrator."""

    def __init__(self, pki: Path) -> None:
        self._pki = pki
        self._processes: dict[str, Process] = {}
        token = secrets.token_hex()
        self._session = requests.Session()
        self._session.verify = str(pki / "ca.crt")
        self._session.headers["Authorization"] = f"Bearer {token}"
        Path("tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
        server = {"server": URL, "certificate-authority": str(pki / "ca.crt")}
        kubeconfig = {
            "clusters": [{"name": "local", "cluster": server}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "local", "context": {"cluster": "local", "user": "admin"}}],
            "current-context": "local",
        }
        Path("kubeconfig").write_text(json.dumps(kubeconfig))

    def start_api_server(self, cluster: Cluster, *options: str) -> None:
        self._start(
            "kube-apiserver",
            f"--etcd-servers={cluster.urls}",
            f"--etcd-cafile={self._pki}/etcd/ca.crt",
            f"--etcd-certfile={self._pki}/apiserver-etcd-client.crt",
            f"--etcd-keyfile={self._pki}/apiserver-etcd-client.key",
            f"--tls-cert-file={self._pki}/apiserver.crt",
            f"--tls-private-key-file={self._pki}/apiserver.key",
            f"--service-account-key-file={self._pki}/sa.pub",
            f"--service-account-signing-key-file={self._pki}/sa.key",
            f"--service-account-issuer={URL}",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            *options,
        )
        wait_for("the API server", lambda: self.status_of("GET", "/readyz") == 200, 2 * WAIT_SECONDS_MAX)
        wait_for("the namespace default", lambda: self.get(CORE))

    def start_controllers(self, controllers: str = "deployment,replicaset", *options: str) -> None:
        self._start(
            "kube-controller-manager",
            "--kubeconfig=kubeconfig",
            "--secure-port=0",
            "--leader-elect=false",
            f"--controllers={controllers},garbagecollector,serviceaccount",
            *options,
        )
        wait_for("the default service account", lambda: self.get(f"{CORE}/serviceaccounts/default"))

    def stop(self, program: str) -> None:
        kill(self._processes.pop(program))

    def kubectl(self, *arguments: str) -> str:
        return run(tools.KUBERNETES / "kubectl", "--kubeconfig=kubeconfig", *arguments)

    def status_of(self, method: str, path: str, body: object = None) -> int:
        return self._send(method, path, json=body).status_code

    def call(self, method: str, path: str, body: object = None, **query: object) -> requests.Response:
        """Sends a request that must succeed."""
        response = self._send(method, path, json=body, params=query, stream="watch" in query)
        if not response.ok:
            raise Failure(f"{method} {path}: {response.status_code} {response.text[:500]}")
        return response

    def get(self, path: str, **query: object) -> Any:
        return self.call("GET", path, **query).json()

    def get_protobuf(self, path: str) -> bytes:
        response = self._send("GET", path, headers={"Accept": "application/vnd.kubernetes.protobuf"})
        if not response.ok:
            raise Failure(f"GET {path}: {response.status_code} {response.content[:500]!r}")
        return response.content

    def create(self, path: str, name: str, **fields: object) -> Any:
        return self.call("POST", path, {"metadata": {"name": name}, **fields}).json()

    def list_names(self, path: str, **query: object) -> list[str]:
        return names_in(self.get(path, **query))

    def watch(self, path: str) -> Iterator[tuple[str, str]]:
        """Starts a watch now, and returns the type and the object name of each later event."""
        version = self.get(path, limit=1)["metadata"]["resourceVersion"]
        response = self.call("GET", path, watch=1, resourceVersion=version)
        events = map(json.loads, response.iter_lines())
        return ((event["type"], event["object"]["metadata"].get("name", str(event))) for event in events)

    def deploy(self, name: str, replicas: int) -> None:
        """Creates a deployment, and waits for its pods. They never run, because there is no kubelet."""
        labels = {"app": name}
        pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": name, "image": name}]}}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod}
        self.create(DEPLOYMENTS, name, spec=spec)
        wait_for(
            f"{replicas} pods",
            lambda: len(self.list_names(f"{CORE}/pods", labelSelector=f"app={name}")) == replicas,
        )

    def _send(self, method: str, path: str, **options: Any) -> requests.Response:
        return self._session.request(method, URL + path, timeout=WAIT_SECONDS_MAX, **options)

    def _start(self, program: str, *options: str) -> None:
        self._processes[program] = start(program, tools.KUBERNETES / program, *options)


def names_in(page: Any) -> list[str]:
    return [item["metadata"]["name"] for item in page["items"]]
