"""Machines made of namespaces, and the private network between them. The script `node` has the isolation."""

import json
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.nodes import images
from dev.acceptance.processes import Failure, Process, log_of, run, start

NODE = Path(__file__).resolve().with_name("node")
# kubeadm waits four minutes for a component, and its own error is the more useful one.
COMMAND_SECONDS_MAX = 420
STOP_SIGNALS = [signal.SIGINT, signal.SIGTERM, signal.SIGHUP]


class Machine:
    """One node. Its commands run as root in its home directory, and are logged with their output."""

    def __init__(self, work: Path, number: int) -> None:
        self.name = f"n{number}"
        self.address = f"198.51.100.1{number}"
        self.directory = work / self.name
        # This path is the same inside and outside of the machine.
        self.home = self.directory / "home"

    def run(self, *command: str | Path, stdin: str = "") -> str:
        """Returns the standard output of a command that must succeed."""
        began = time.strftime("%T")
        limited = self._enter("timeout", "--verbose", str(COMMAND_SECONDS_MAX), *command)
        result = subprocess.run(limited, input=stdin, capture_output=True, text=True)
        line = shlex.join(map(str, command))
        with log_of(self.name).open("a") as log:
            log.write(f"{began} to {time.strftime('%T')} $ {line}\n{result.stdout[-10_000:]}{result.stderr}")
        if result.returncode != 0:
            raise Failure(f"on {self.name}, {line} failed:\n{result.stdout[-1500:]}{result.stderr[-1500:]}")
        return result.stdout

    def run_script(self, script: str) -> str:
        return self.run("bash", "-euo", "pipefail", "-c", script)

    def start_script(self, name: str, script: str) -> Process:
        """Starts a script in its own process group, with a log of this name."""
        return start(name, *self._enter("bash", "-euc", script), start_new_session=True)

    def remove(self) -> None:
        run(NODE, "down", self.directory)

    def save_logs(self) -> None:
        """Copies the logs that explain most failures to those of the acceptance test."""
        patterns = {
            "kubelet": "kubelet.log",
            "store": "pods/*_etcd-*/*/*",
            "api": "pods/*_kube-apiserver-*/*/*",
        }
        for name, pattern in patterns.items():
            files = sorted((self.directory / "log").glob(pattern), key=lambda file: file.stat().st_mtime)
            log_of(f"{self.name}-{name}").write_bytes(b"".join(file.read_bytes() for file in files))

    def _enter(self, *command: str | Path) -> list[str | Path]:
        return [NODE, "in", self.directory, *command]


class Site:
    """The machines of one test, and the directory `work`, which is the only one that they can change."""

    def __init__(self, work: Path, cleanup: ExitStack) -> None:
        self.work = work
        # Each new machine loads the images in this folder.
        self.images = work / "images"
        self._cleanup = cleanup
        self._count = 0

    def add_machine(self) -> Machine:
        self._count += 1
        machine = Machine(self.work, self._count)
        self._cleanup.callback(machine.save_logs)
        self._cleanup.callback(machine.remove)
        run(NODE, "up", machine.directory)
        return machine


@contextmanager
def open_site(remex: Path, etcd_programs: Path) -> Iterator[Site]:
    """Prepares the network and the directory of the machines. Removes everything, also after a signal."""
    create_bridge()
    for number in STOP_SIGNALS:
        signal.signal(number, interrupt_once)
    with ExitStack() as cleanup:
        # The temporary directory of a test is in memory, and four machines have several GB of images.
        work = Path(tempfile.mkdtemp(prefix="remex-nodes-", dir="/var/tmp"))
        cleanup.callback(shutil.rmtree, work)
        (work / "registry").mkdir()
        (work / "bin").mkdir()
        shutil.copy(remex, work / "bin/remex")
        write_environment(work, etcd_programs)
        try:
            yield Site(work, cleanup)
        finally:
            ignore_signals()


def create_bridge() -> None:
    """Turns the network of the acceptance test into that between the machines. No link leads out of it."""
    links = {link["ifname"] for link in json.loads(run("ip", "-json", "link")) if "link_type" in link}
    if not {"own", "unused"} <= links or run("ip", "route", "show", "default"):
        raise Failure("the machines need the private network of .ci/isolated; use dev/acceptance/run")
    run("ip", "link", "delete", "own")
    run("ip", "link", "add", "lan", "up", "type", "bridge")
    run("ip", "address", "add", "198.51.100.1/24", "dev", "lan")
    filtering = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
    if filtering.exists():
        filtering.write_text("0")


def write_environment(work: Path, etcd_programs: Path) -> None:
    folders = [
        *[NODE.with_name("stand-in"), work / "bin", tools.KUBERNETES, tools.HELM.parent, etcd_programs],
        *[tools.CONTAINERS / "usr/bin", tools.CONTAINERS / "usr/sbin", "/usr/sbin", "/usr/bin"],
    ]
    variables = {
        "PATH": ":".join(map(str, folders)),
        "CONTAINER_LIBRARIES": tools.CONTAINER_LIBRARIES,
        "TMPDIR": "/run/tmp",
        "LANG": "C.UTF-8",
        "TERM": "xterm",
        "KUBECONFIG": "/etc/kubernetes/admin.conf",
        "CONTAINER_TOOLS": tools.CONTAINERS,
        "PAUSE_IMAGE": images.PAUSE,
        "REGISTRY_DIR": work / "registry",
    }
    (work / "environment").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))


def interrupt_once(*_: object) -> None:
    # `timeout` repeats a signal, and the second one would interrupt the removal of the machines.
    ignore_signals()
    raise KeyboardInterrupt


def ignore_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
