"""Writes images as archives. Each has one layer, with some local programs and their libraries."""

import hashlib
import io
import json
import re
import shutil
import subprocess
import tarfile
from collections.abc import Mapping
from pathlib import Path
from string import Template

from dev.acceptance import tools
from dev.acceptance.processes import run

# No name below .invalid can be resolved, so nothing is ever pulled.
KUBERNETES_REGISTRY = "images.invalid"
PAUSE = f"{KUBERNETES_REGISTRY}/pause:3.10.1"
BUSYBOX = f"{KUBERNETES_REGISTRY}/busybox:local"
# The programs of Kubernetes need this file, although ldd calls them static.
LOADER = Path("/lib64/ld-linux-x86-64.so.2")
PAUSE_SOURCE = """
#include <signal.h>
#include <unistd.h>
static void end(int signal) { _exit(0); }
int main() { signal(SIGTERM, end); signal(SIGINT, end); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
"""

# For each path in an image: a file to copy, the content, or as text the target of a symbolic link.
Files = Mapping[str, Path | bytes | str]
COMMON_FILES: Files = {
    str(LOADER): LOADER,
    "/etc/passwd": b"root:x:0:0::/root:/sbin/nologin\nnonroot:x:65532:65532::/home/nonroot:/sbin/nologin\n",
    "/etc/nsswitch.conf": b"hosts: files dns\n",
    "/etc/protocols": b"tcp 6 TCP\nudp 17 UDP\nsctp 132 SCTP\n",
}


def write_cluster_images(folder: Path, version: str, etcd: Path, etcd_version: str) -> None:
    """Writes what kubeadm would pull for this version of Kubernetes, and an image with a shell."""
    Path("pause.c").write_text(PAUSE_SOURCE)
    run("cc", "-static", "-Os", "pause.c", "-o", "pause")
    write_image(folder, PAUSE, {"/pause": Path("pause")}, Entrypoint=["/pause"], User="65535:65535")
    write_image(folder, BUSYBOX, list_busybox())
    for name in ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"]:
        programs = [tools.KUBERNETES / name]
        if name == "kube-proxy":
            programs.append(tools.CONTAINERS / "usr/sbin/nft")
        write_image(folder, f"{KUBERNETES_REGISTRY}/{name}:{version}", list_programs(*programs))
    write_image(folder, f"{KUBERNETES_REGISTRY}/etcd:{etcd_version}-0", list_programs(etcd))
    coredns = list_programs(tools.COREDNS)
    write_image(folder, f"{KUBERNETES_REGISTRY}/coredns:local", coredns, Entrypoint=["coredns"])


def write_base_images(folder: Path, remex: Path) -> None:
    """Writes substitutes for the two images from which the Dockerfile starts. Their cargo copies `remex`."""
    dockerfile = (tools.REPOSITORY / "Dockerfile").read_text()
    arguments = dict(re.findall(r"^ARG (\w+)=(\S+)", dockerfile, re.MULTILINE))
    compiler, runtime = re.findall(r"^FROM (\S+:\S+)", dockerfile, re.MULTILINE)
    utilities = [Path(shutil.which(name) or name) for name in ["dash", "install", "ln", "strip"]]
    cargo = b"#!/bin/sh\ninstall -D /prebuilt/remex target/release/remex\n"
    files = {
        **list_programs(*utilities),
        "/bin/sh": "/usr/local/bin/dash",
        "/bin/cargo": cargo,
        "/prebuilt/remex": remex,
    }
    write_image(folder, Template(compiler).substitute(arguments), files)
    write_image(folder, runtime, list_libraries(remex), User="65532", WorkingDir="/home/nonroot")


def list_busybox() -> Files:
    busybox = tools.CONTAINERS / "bin/busybox"
    links = {f"/bin/{name}": "busybox" for name in run(busybox, "--list").split()}
    return {**links, "/bin/busybox": busybox}


def list_programs(*programs: Path) -> Files:
    files: dict[str, Path | bytes | str] = {}
    for program in programs:
        files |= {f"/usr/local/bin/{program.name}": program, **list_libraries(program)}
    return files


def list_libraries(program: Path) -> Files:
    # ldd fails for a static program, which needs no library.
    variables = {"LD_LIBRARY_PATH": str(tools.CONTAINER_LIBRARIES)}
    listing = subprocess.run(["/usr/bin/ldd", program], env=variables, capture_output=True, text=True).stdout
    return {
        f"/lib/x86_64-linux-gnu/{name}": Path(path) for name, path in re.findall(r"(\S+) => (/\S+)", listing)
    }


def write_image(folder: Path, name: str, files: Files, **config: object) -> None:
    layer = pack({**COMMON_FILES, **files}, temporary_folder=True)
    description = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"Env": ["PATH=/usr/local/bin:/bin"], **config},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        "history": [{"created_by": __name__}],
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    parts = {
        "layer.tar": layer,
        "config.json": json.dumps(description).encode(),
        "manifest.json": json.dumps(manifest).encode(),
    }
    folder.mkdir(exist_ok=True)
    (folder / f"{re.sub('[:/]', '-', name)}.tar").write_bytes(pack(parts))


def pack(files: Files, temporary_folder: bool = False) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        if temporary_folder:
            entry = tarfile.TarInfo("tmp")
            entry.type = tarfile.DIRTYPE
            entry.mode = 0o1777
            archive.addfile(entry)
        for path, source in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.mode = 0o755
            if isinstance(source, str):
                entry.type = tarfile.SYMTYPE
                entry.linkname = source
                archive.addfile(entry)
            else:
                content = source.read_bytes() if isinstance(source, Path) else source
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()
