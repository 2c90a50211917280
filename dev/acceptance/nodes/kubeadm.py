"""Control planes that kubeadm creates, joins and resets, each with a kubelet and a stacked member of etcd."""

import json
import resource
import signal
import traceback
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import requests

from dev.acceptance import tools
from dev.acceptance.api_server import ApiServer
from dev.acceptance.nodes import images
from dev.acceptance.nodes.machines import NODE, Machine, Site, open_site
from dev.acceptance.processes import WAIT_SECONDS_MAX, run, wait_for
from dev.acceptance.trial import Trial

API_VERSION = "kubeadm.k8s.io/v1beta4"
PKI = "/etc/kubernetes/pki/etcd"
ETCDCTL = [
    *["etcdctl", "--command-timeout=60s", f"--cacert={PKI}/ca.crt"],
    *[f"--cert={PKI}/healthcheck-client.crt", f"--key={PKI}/healthcheck-client.key"],
]
NODE_ADDRESSES = {"name": "node-cidr-mask-size", "value": "26"}
# The kubelet delays the restart of a controller that has lost its lease several times.
SETTLE_SECONDS_MAX = 3 * WAIT_SECONDS_MAX


class KubeadmCluster:
    """The control planes, which also run all pods. The first one takes the place of a load balancer."""

    def __init__(self, site: Site, etcd_programs: Path) -> None:
        self.site = site
        self.machines: list[Machine] = []
        self.etcd_version = run(etcd_programs / "etcd", "--version").split()[2]
        self._version = run(tools.KUBERNETES / "kubeadm", "version", "--output=short").strip()
        self._token = run(tools.KUBERNETES / "kubeadm", "token", "generate").strip()
        self._certificate_key = run(tools.KUBERNETES / "kubeadm", "certs", "certificate-key").strip()
        images.write_cluster_images(site.images, self._version, etcd_programs / "etcd", self.etcd_version)

    @property
    def first(self) -> Machine:
        return self.machines[0]

    def init(self, machine: Machine, **settings: object) -> None:
        """Creates the first control plane. Each setting replaces a field of the ClusterConfiguration."""
        own = {
            "apiVersion": API_VERSION,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": machine.address},
            "bootstrapTokens": [{"token": self._token}],
            "certificateKey": self._certificate_key,
            "nodeRegistration": describe_registration(machine),
        }
        shared = {
            "apiVersion": API_VERSION,
            "kind": "ClusterConfiguration",
            # Without a version, kubeadm would ask a server for the newest one.
            "kubernetesVersion": self._version,
            "imageRepository": images.KUBERNETES_REGISTRY,
            "controlPlaneEndpoint": f"{machine.address}:6443",
            # In a small range, a new Service would often get the address that an undo is about to restore.
            "networking": {"podSubnet": "192.0.2.0/24", "serviceSubnet": "198.18.0.0/15"},
            "controllerManager": {"extraArgs": [NODE_ADDRESSES]},
            "dns": {"imageTag": "local"},
            "etcd": {"local": {"imageTag": f"{self.etcd_version}-0"}},
            **settings,
        }
        config = write_config(machine, own, shared, describe_kubelet(), describe_proxy())
        machine.run("kubeadm", "init", config, "--upload-certs")
        self.machines.append(machine)
        self._remove_dns_cache()

    def join(self, machine: Machine) -> None:
        endpoint = f"{self.first.address}:6443"
        discovery = {"apiServerEndpoint": endpoint, "token": self._token, "unsafeSkipCAVerification": True}
        own = {
            "apiVersion": API_VERSION,
            "kind": "JoinConfiguration",
            "discovery": {"bootstrapToken": discovery},
            "controlPlane": {
                "localAPIEndpoint": {"advertiseAddress": machine.address},
                "certificateKey": self._certificate_key,
            },
            "nodeRegistration": describe_registration(machine),
        }
        machine.run("kubeadm", "join", write_config(machine, own))
        self.machines.append(machine)

    def reset(self, machine: Machine) -> None:
        self.kubectl("drain", machine.name, "--ignore-daemonsets", "--delete-emptydir-data")
        machine.run("kubeadm", "reset", "--force")
        self.machines.remove(machine)
        self.kubectl("delete", "node", machine.name)

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self.first.run("kubectl", *arguments, stdin=stdin)

    def apply(self, *objects: object) -> None:
        listing = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(listing))

    def connect(self, machine: Machine) -> ApiServer:
        """Returns a client for the API server of this machine, with the certificate of the administrator."""
        config = json.loads(self.kubectl("config", "view", "--raw", "--output=json"))
        user = config["users"][0]["user"]
        certificate = b64decode(user["client-certificate-data"]) + b64decode(user["client-key-data"])
        Path(f"{machine.name}.pem").write_bytes(certificate)
        session = requests.Session()
        session.cert = f"{machine.name}.pem"
        session.verify = str(self.first.directory / "etc/kubernetes/pki/ca.crt")
        return ApiServer(f"https://{machine.address}:6443", session)

    def etcdctl(self, machine: Machine, *arguments: str) -> Any:
        """Sends a command to the member of this machine, and returns its output as JSON."""
        return json.loads(machine.run(*ETCDCTL, *arguments, "--write-out=json"))

    def wait_until_ready(self) -> None:
        """Waits until each API server, each node and each pod of Kubernetes itself is ready."""
        for machine in self.machines:
            self._wait_for_machine(machine)

    def _wait_for_machine(self, machine: Machine) -> None:
        api = self.connect(machine)
        on_machine = f"spec.nodeName={machine.name}"

        def is_ready() -> bool:
            api.call("GET", "/readyz")
            node = api.get(f"/api/v1/nodes/{machine.name}")
            pods = api.get("/api/v1/namespaces/kube-system/pods", fieldSelector=on_machine)["items"]
            # These are etcd, the three components of the control plane, and kube-proxy.
            return len(pods) >= 5 and all(map(has_condition_ready, [node, *pods]))

        wait_for(f"{machine.name} and its pods in kube-system", is_ready, SETTLE_SECONDS_MAX)

    def _remove_dns_cache(self) -> None:
        """CoreDNS 1.8.4 does not know the options with which kubeadm exempts the cluster from the cache."""
        self.first.run_script(r"""
            kubectl -n kube-system get configmap coredns --output='jsonpath={.data.Corefile}' |
                sed '/^    cache/,/^    }/d' > Corefile
            kubectl -n kube-system create configmap coredns --from-file=Corefile --dry-run=client -o yaml |
                kubectl replace --filename=-
            kubectl -n kube-system rollout restart deployment/coredns
        """)


@contextmanager
def start_cluster(trial: Trial) -> Iterator[KubeadmCluster]:
    """Creates three control planes with the real etcd. With `--keep-after`, the block ends after Ctrl-C."""
    with open_cluster(trial) as cluster:
        trial.announce(f"kubeadm init with etcd {cluster.etcd_version}")
        cluster.init(cluster.site.add_machine())
        for _ in range(2):
            trial.announce("kubeadm join")
            cluster.join(cluster.site.add_machine())
        cluster.wait_until_ready()
        yield cluster


@contextmanager
def open_cluster(trial: Trial) -> Iterator[KubeadmCluster]:
    """Returns a cluster that has no machines yet. With `--keep-after`, the block ends after Ctrl-C."""
    with open_site(trial.store.program, trial.etcd_programs) as site:
        try:
            yield KubeadmCluster(site, trial.etcd_programs)
        except Exception:
            if trial.keep_after:
                traceback.print_exc()
                keep_running(trial, site)
            raise
        if trial.keep_after:
            keep_running(trial, site)


def keep_running(trial: Trial, site: Site) -> None:
    trial.announce(f"the nodes run until Ctrl-C. To enter the first one: {NODE} in {site.work}/n1 bash")
    with suppress(KeyboardInterrupt):
        signal.pause()


def has_condition_ready(item: Any) -> bool:
    conditions = item["status"].get("conditions", [])
    return any(it["type"] == "Ready" and it["status"] == "True" for it in conditions)


def write_config(machine: Machine, *documents: object) -> str:
    """Returns the option that passes these documents to kubeadm."""
    (machine.home / "kubeadm.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
    return "--config=kubeadm.yaml"


def describe_registration(machine: Machine) -> object:
    arguments = [{"name": "node-ip", "value": machine.address}]
    return {"imagePullPolicy": "Never", "taints": [], "kubeletExtraArgs": arguments}


def describe_kubelet() -> object:
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs",
        # These settings belong to the isolation: the kubelet must not try to change the machine.
        "protectKernelDefaults": True,
        "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        "makeIPTablesUtilChains": False,
        # The disk is shared, so its usage must not evict pods or images.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"},
    }


def describe_proxy() -> object:
    return {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": "nftables",
        "oomScoreAdj": 0,
        # Otherwise kube-proxy resizes the table of the whole kernel.
        "conntrack": {"maxPerCore": 0, "min": 0},
    }
