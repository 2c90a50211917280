"""The phases of kubeadm add two control planes to a store, and remove one. The test replaces the kubelet."""

import json
import shutil
from pathlib import Path
from typing import Any

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster, Node
from dev.acceptance.control_plane import ControlPlane, create_pki
from dev.acceptance.processes import WAIT_SECONDS_MAX, expect, run, start, wait_for
from dev.acceptance.trial import Trial

KUBEADM = tools.KUBERNETES / "kubeadm"
PODS = "/api/v1/namespaces/kube-system/pods"
ADMIN_CONFIG = "/etc/kubernetes/admin.conf"


class Machine:
    """A control plane with its own address. kubeadm sees only its directory, as the root of all files."""

    def __init__(self, number: int, pki: Path) -> None:
        self.address = f"198.51.100.{10 + number}"
        self.root = Path(f"machine{number}").resolve()
        self.manifest = self.root / "etc/kubernetes/manifests/etcd.yaml"
        url = f"https://{self.address}"
        self.node = Node(self.root.name, f"{url}:2379", f"{url}:2380", self.root / "var/lib/etcd")
        device = self.node.name
        run("ip", "link", "add", device, "up", "type", "veth", "peer", "name", f"{device}-end")
        run("ip", "address", "add", f"{self.address}/32", "dev", device)
        # etcd looks for the source address of a peer in its certificate, and all of them name this one.
        run("ip", "route", "replace", "local", self.address, "dev", device, "src", "127.0.0.1")
        shutil.copytree(
            pki, self.root / "etc/kubernetes/pki", ignore=shutil.ignore_patterns("server.*", "peer.*")
        )
        # For a removal, kubeadm takes the address of the device with the default route.
        self._write("/proc/net/route", f"Iface Destination Gateway\n{device} 00000000 026433C6\n")
        own = {
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": self.address},
            "nodeRegistration": {"name": self.node.name},
        }
        # Without a version, kubeadm would ask a server for the newest one.
        version = run(KUBEADM, "version", "--output=short").strip()
        shared = {"kind": "ClusterConfiguration", "kubernetesVersion": version}
        documents = [json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **it}) for it in (own, shared)]
        self._write("/init.yaml", "\n---\n".join(documents))
        kubectl = [str(tools.KUBERNETES / "kubectl"), "--kubeconfig=kubeconfig"]
        self._write(ADMIN_CONFIG, run(*kubectl, "config", "view", "--flatten"))
        for phase in ["certs etcd-server", "certs etcd-peer", "kubeconfig kubelet"]:
            self.init(*phase.split())

    def kubeadm(self, *arguments: str) -> list[str]:
        return [str(KUBEADM), f"--rootfs={self.root}", *arguments]

    def init(self, *phase: str) -> None:
        run(*self.kubeadm("init", "phase", *phase, "--config=/init.yaml"))

    def start_store(self, cluster: Cluster) -> None:
        """Runs the command of the manifest. All machines share one loopback address, so none uses it."""
        options = [
            option.replace("=/", f"={self.root}/")
            .replace("https://127.0.0.1:2379,", "")
            .replace("127.0.0.1", self.address)
            for option in self._read_pod()["spec"]["containers"][0]["command"][1:]
        ]
        if cluster.store.is_remex:
            options = ["as", "etcd", *options]
        self.node.process = start(self.node.name, cluster.store.program, *options)
        cluster.nodes.append(self.node)

    def register(self, plane: ControlPlane) -> None:
        """Creates the node and the pods from which kubeadm learns the addresses of this machine."""
        name = self.node.name
        plane.create("/api/v1/nodes", name)
        self._write("/var/lib/kubelet/instance-config.yaml", "containerRuntimeEndpoint: unix:///absent\n")
        endpoint = {"kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": f"{self.address}:6443"}
        for component, annotations in [
            ("etcd", self._read_pod()["metadata"]["annotations"]),
            ("kube-apiserver", endpoint),
        ]:
            labels = {"component": component, "tier": "control-plane"}
            metadata = {"name": f"{component}-{name}", "labels": labels, "annotations": annotations}
            spec = {"nodeName": name, "containers": [{"name": component, "image": component}]}
            plane.call("POST", PODS, {"metadata": metadata, "spec": spec})

    def join(self, cluster: Cluster) -> None:
        command = self.kubeadm("join", "phase", "etcd-join", "--control-plane", "--v=2")
        command += [f"--node-name={self.node.name}", f"--apiserver-advertise-address={self.address}"]
        kubeadm = start("kubeadm", *command)
        wait_for("the manifest", lambda: kubeadm.poll() is not None or self._read_pod())
        self.start_store(cluster)
        expect(kubeadm.wait(WAIT_SECONDS_MAX), 0)

    def _read_pod(self) -> Any:
        convert = ["patch", "--local", "--patch={}", "--output=json", f"--filename={self.manifest}"]
        return json.loads(run(tools.KUBERNETES / "kubectl", "--kubeconfig=kubeconfig", *convert))

    def _write(self, path: str, text: str) -> None:
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)


def expect_voters(cluster: Cluster) -> None:
    members = json.loads(cluster.etcdctl("member", "list", "--write-out=json"))["members"]
    found = sorted((it.get("name", ""), it["peerURLs"], it.get("isLearner", False)) for it in members)
    expect(found, [(node.name, [node.peer_url], False) for node in cluster.nodes])
    cluster.wait_until_healthy()


def judge(trial: Trial) -> None:
    pki = create_pki()
    plane, cluster = ControlPlane(pki), Cluster(trial.store, pki=pki)
    cluster.nodes.clear()
    first, second, third = (Machine(number, pki) for number in range(3))
    first.init("etcd", "local")
    first.start_store(cluster)
    plane.start_api_server(cluster, "--disable-admission-plugins=ServiceAccount")
    first.register(plane)
    # With its default path, kubeadm would set up the permissions of its own administrator first.
    first.init("upload-config", "all", "--kubeconfig=/etc/kubernetes/./admin.conf")
    for machine in (second, third):
        with trial.check(f"kubeadm adds {machine.node.name} as a learner, and promotes it"):
            machine.join(cluster)
            machine.register(plane)
            expect_voters(cluster)
    with trial.check("kubeadm removes the leader"):
        cluster.make_leader(second.node)
        reset = start("kubeadm", *second.kubeadm("reset", "phase", "remove-etcd-member", "--v=2"))
        expect(reset.wait(WAIT_SECONDS_MAX), 0)
        cluster.nodes.remove(second.node)
        expect_voters(cluster)
        plane.create("/api/v1/namespaces", "afterwards")
