"""Installs the Helm chart with the commands of docs/how-to/deploy, on volumes of the machines."""

from dev.acceptance import tools
from dev.acceptance.guide import Guide
from dev.acceptance.nodes.kubeadm import KubeadmCluster
from dev.acceptance.nodes.machines import Machine
from dev.acceptance.nodes.move import REGISTRY, build_in_checkout
from dev.acceptance.processes import wait_for

VOLUMES_PER_MACHINE = 3


def install_chart(cluster: KubeadmCluster) -> None:
    """Installs three nodes in the namespace remex, which becomes the current one, and writes `hello`."""
    push_image(cluster)
    create_volumes(cluster)
    cluster.kubectl("config", "set-context", "--current", "--namespace=remex")
    guide = Guide("deploy/kubernetes.md", {"REGISTRY": REGISTRY, "deploy/": f"{tools.REPOSITORY}/deploy/"})
    for command in list_commands(guide.find_block("helm test")):
        if command.endswith("&"):
            cluster.first.start_script("port-forward", command.removesuffix("&"))
            wait_for("the forwarded port", lambda: cluster.first.run("ss", "-Hlt", "sport = 7480"))
        else:
            cluster.first.run_script(command)


def push_image(cluster: KubeadmCluster) -> None:
    guide = Guide("deploy/docker.md", {"--tag ": f"--tag {REGISTRY}/"})
    (build,) = list_commands(guide.find_block("docker build --tag"))
    (image,) = [word for word in build.split() if word.startswith(REGISTRY)]
    build_in_checkout(cluster, f"{build}\ndocker push {image}")
    for machine in cluster.machines:
        machine.run("crictl", "pull", image)


def list_commands(block: str) -> list[str]:
    return [line.removeprefix("$ ") for line in block.splitlines()]


def create_volumes(cluster: KubeadmCluster) -> None:
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "local", "annotations": default},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    numbers = range(VOLUMES_PER_MACHINE)
    cluster.apply(
        storage_class, *(create_volume(it, number) for it in cluster.machines for number in numbers)
    )


def create_volume(machine: Machine, number: int) -> object:
    path = f"/var/lib/volumes/{number}"
    machine.run("mkdir", "--parents", path)
    on_machine = {"key": "kubernetes.io/hostname", "operator": "In", "values": [machine.name]}
    spec = {
        "capacity": {"storage": "10Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "local",
        "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_machine]}]}},
    }
    metadata = {"name": f"{machine.name}-{number}"}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
