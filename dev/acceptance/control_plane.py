"""The API server and the controller manager of Kubernetes, with the certificates of kubeadm."""

import json
import secrets
from pathlib import Path

import requests

from dev.acceptance import tools
from dev.acceptance.api_server import CORE, ApiServer
from dev.acceptance.cluster import Cluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, Process, kill, run, start, wait_for

URL = "https://127.0.0.1:6443"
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


class ControlPlane(ApiServer):
    """Starts the programs, and sends requests as an administrator."""

    def __init__(self, pki: Path) -> None:
        self._pki = pki
        self._processes: dict[str, Process] = {}
        token = secrets.token_hex()
        super().__init__(URL, requests.Session())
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

    def _start(self, program: str, *options: str) -> None:
        self._processes[program] = start(program, tools.KUBERNETES / program, *options)
