"""One control plane of kubeadm, whose external etcd is a process of Remex on the same machine.

This is the cheapest cluster with real pods. It needs no image of Remex, so the program can be replaced.
"""

import base64
import json
import secrets
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from dev.acceptance.nodes.kubeadm import NODE_ADDRESSES, KubeadmCluster, open_cluster
from dev.acceptance.processes import wait_for
from dev.acceptance.trial import Trial

# These addresses and paths are valid inside the machine.
STORE_URL = "http://127.0.0.1:2379"
STORE_PROCESS_ID = Path("/run/remex.pid")
ENCRYPTION_CONFIG = Path("/etc/kubernetes/encryption/config.json")
# Nothing else uses this kind, so its key can be rotated at any time.
ENCRYPTED_KIND = "podtemplates"
SERVE_FOREVER = f"""
while true; do
    remex as etcd --data-dir /run/remex --listen-client-urls {STORE_URL} --advertise-client-urls {STORE_URL} &
    echo $! > {STORE_PROCESS_ID}
    wait || sleep 1
done
"""


@contextmanager
def start_single_node(trial: Trial) -> Iterator[KubeadmCluster]:
    with open_cluster(trial) as cluster:
        trial.announce("kubeadm init with Remex")
        machine = cluster.site.add_machine()
        machine.start_script("store", SERVE_FOREVER)
        wait_for("Remex", lambda: machine.run("etcdctl", "endpoint", "health") is not None)
        machine.run("mkdir", "--parents", ENCRYPTION_CONFIG.parent)
        machine.run_script(f"echo {shlex.quote(describe_encryption('first'))} > {ENCRYPTION_CONFIG}")
        # Without an election, the controllers outlast a restart of Remex.
        no_election = {"name": "leader-elect", "value": "false"}
        cluster.init(
            machine,
            etcd={"external": {"endpoints": [STORE_URL]}},
            apiServer=describe_api_server(),
            controllerManager={"extraArgs": [NODE_ADDRESSES, no_election]},
            scheduler={"extraArgs": [no_election]},
        )
        cluster.wait_until_ready()
        yield cluster


def describe_api_server() -> object:
    folder = str(ENCRYPTION_CONFIG.parent)
    return {
        "extraArgs": [
            {"name": "encryption-provider-config", "value": str(ENCRYPTION_CONFIG)},
            {"name": "encryption-provider-config-automatic-reload", "value": "true"},
        ],
        "extraVolumes": [{"name": "encryption", "hostPath": folder, "mountPath": folder, "readOnly": True}],
    }


def describe_encryption(key_name: str) -> str:
    """Returns a configuration with one new key."""
    key = {"name": key_name, "secret": base64.b64encode(secrets.token_bytes(32)).decode()}
    resources = [{"resources": [ENCRYPTED_KIND], "providers": [{"aesgcm": {"keys": [key]}}]}]
    kind = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    return json.dumps({**kind, "resources": resources})
