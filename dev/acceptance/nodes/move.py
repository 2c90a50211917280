"""The steps of docs/how-to/move-kubeadm-from-etcd.md. Each command comes from that page.

An acceptance test that only needs a cluster on Remex calls `Move(cluster).move_to_remex()`.
"""

import json
import re
import shlex
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import PurePath
from typing import Any

from dev.acceptance import tools
from dev.acceptance.guide import Guide, replace_examples
from dev.acceptance.nodes import images
from dev.acceptance.nodes.kubeadm import SETTLE_SECONDS_MAX, KubeadmCluster, has_condition_ready
from dev.acceptance.nodes.machines import Machine
from dev.acceptance.processes import Process, wait_for

REGISTRY = "registry.invalid"


class Move:
    """Moves the stacked etcd of a cluster to Remex, and back."""

    def __init__(self, cluster: KubeadmCluster) -> None:
        self._cluster = cluster
        values = {"REGISTRY": REGISTRY, "registry.k8s.io": images.KUBERNETES_REGISTRY}
        self._guide = Guide("move-kubeadm-from-etcd.md", {**values, "3.6.5": cluster.etcd_version})
        self._preamble = self._guide.find_block("export ETCDCTL_CACERT")
        self._etcd_config = self._read_kubeadm_config()

    def move_to_remex(self) -> None:
        """Leaves the `uid` in the manifests, because its removal takes minutes."""
        self.build_image()
        self.prepare()
        self.swap()
        self.wait_for_members()
        self._cluster.wait_until_ready()
        self.tell_kubeadm()

    def run(self, machine: Machine, part: str) -> str:
        """Runs the block of the guide that contains `part`."""
        return machine.run_script(self._preamble + self._guide.find_block(part))

    def start_mirror(self, machine: Machine) -> Process:
        return machine.start_script("mirror", self._preamble + self._guide.find_block("serve --mirror"))

    def build_image(self) -> None:
        build_in_checkout(self._cluster, self._guide.find_block("docker build"))

    def pull_image(self, machine: Machine) -> None:
        self.run(machine, "crictl pull")

    def prepare(self) -> None:
        self.run(self._cluster.first, "before-remex.db")
        for machine in self._cluster.machines:
            self.prepare_member(machine)

    def prepare_member(self, machine: Machine) -> None:
        self.pull_image(machine)
        self.run(machine, "--prepare $(")

    def swap(self) -> None:
        self._run_on_all(self.swap_member)

    def swap_member(self, machine: Machine) -> None:
        self.run(machine, "mv /etc/kubernetes/etcd.remex.yaml")

    def cancel_swap(self, machine: Machine) -> None:
        self.run(machine, "mv /etc/kubernetes/etcd.before.yaml")

    def wait_for_members(self) -> None:
        """Waits until each member runs Remex and has a leader."""
        for machine in self._cluster.machines:
            self._wait_for_member(machine)

    def tell_kubeadm(self) -> None:
        """Does what an operator does in `kubectl edit`: merges the printed lines into the configuration."""
        merge = ["patch", "--local", "--filename=-", "--type=merge", "--output=yaml"]
        lines = self._guide.find_block("imageTag:")
        self._write_kubeadm_config(self._cluster.kubectl(*merge, f"--patch={lines}", stdin=self._etcd_config))

    def remove_uid(self, machine: Machine) -> None:
        """Lets the kubelet replace the pod in which it has started Remex, and waits for the new one."""
        api = self._cluster.connect(self._cluster.first)
        path = f"/api/v1/namespaces/kube-system/pods/etcd-{machine.name}"
        before = api.get(path)["metadata"]["uid"]
        self.run(machine, "uid:/d")

        def is_replaced() -> bool:
            pod = api.get(path)
            return pod["metadata"]["uid"] != before and has_condition_ready(pod)

        wait_for(f"a new pod of Remex on {machine.name}", is_replaced, SETTLE_SECONDS_MAX)

    def verify(self) -> None:
        self.run(self._cluster.first, "diff members.txt")

    def go_back(self) -> None:
        first, *others = self._cluster.machines
        self._run_on_all(lambda machine: self.run(machine, "pgrep -x kube-apiserver"))
        self.run(first, "snapshot verify back.db")
        for machine in others:
            shutil.copy(first.home / "back.db", machine.home)
        self._run_on_all(lambda machine: self.run(machine, "pgrep -x etcd"))
        self._run_on_all(self._restore)
        self._run_on_all(lambda machine: self.run(machine, "/--adopt/d"))

    def restore_kubeadm_config(self) -> None:
        self._write_kubeadm_config(self._etcd_config)

    def _restore(self, machine: Machine) -> None:
        members = ",".join(f"{it.name}=https://{it.address}:2380" for it in self._cluster.machines)
        block = re.sub(r"one=\S+", members, self._guide.find_block("etcdutl snapshot restore"))
        own = {"--name one": f"--name {machine.name}", "10.0.0.1": machine.address}
        machine.run_script(replace_examples(block, own))

    def _wait_for_member(self, machine: Machine) -> None:
        def is_healthy() -> Any:
            return name_store(machine) == "remex" and self._cluster.etcdctl(machine, "endpoint", "health")

        wait_for(f"Remex on {machine.name}", is_healthy)

    def _run_on_all(self, step: Callable[[Machine], object]) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(step, self._cluster.machines))

    def _read_kubeadm_config(self) -> str:
        field = "--output=jsonpath={.data.ClusterConfiguration}"
        return self._cluster.kubectl("--namespace=kube-system", "get", "configmap/kubeadm-config", field)

    def _write_kubeadm_config(self, config: str) -> None:
        patch = f"--patch={json.dumps({'data': {'ClusterConfiguration': config}})}"
        self._cluster.kubectl("--namespace=kube-system", "patch", "configmap/kubeadm-config", patch)


def build_in_checkout(cluster: KubeadmCluster, script: str) -> None:
    """Runs commands of Docker for the shipped Dockerfile, whose base images are substitutes."""
    bases = cluster.site.work / "bases"
    if not bases.exists():
        images.write_base_images(bases, cluster.site.work / "bin/remex")
        for archive in bases.iterdir():
            cluster.first.run("docker", "load", f"--input={archive}")
    cluster.first.run_script(f"cd {shlex.quote(str(tools.REPOSITORY))}\n{script}")


def name_store(machine: Machine) -> str:
    """Returns `remex` or `etcd`. Fails unless the machine has exactly one process with the name etcd."""
    # In the image of Remex, etcd is a link to the program.
    return PurePath(machine.run_script('readlink -v "/proc/$(pgrep -x etcd)/exe"').strip()).name
