"""The tools of etcd restore the snapshots of Remex, and the real etcd then serves the same data."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from dev.acceptance import tools
from dev.acceptance.cluster import REAL_ETCD, Cluster, Store
from dev.acceptance.processes import Failure, expect, kill, log_of, run, start, wait_for
from dev.acceptance.trial import Trial

ROOT = "--user=root:secret"
FILE = Path("saved.db")


def judge(trial: Trial) -> None:
    with Cluster(trial.store) as remex:
        for part in [empty_store, keys_and_leases, converted_backup, skipped_revisions, users_and_roles]:
            with trial.check(part.__name__.replace("_", " ")):
                part(remex)


def save(cluster: Cluster, *options: str, file: Path = FILE) -> Path:
    cluster.etcdctl("snapshot", "save", file, *options, node=cluster.nodes[0])
    return file


def native(remex: Cluster, *arguments: str | Path) -> str:
    return run(remex.store.program, "-e", remex.nodes[0].client_url, *arguments)


def check_pages(file: Path) -> int:
    """Runs bbolt's check of all pages, and returns the revision of the file."""
    status = run(tools.ETCD / "etcdutl", "snapshot", "status", file, "--write-out=json")
    return int(json.loads(status)["revision"])


class RestoredEtcd(Cluster):
    def wait_until_healthy(self) -> None:
        """The usual check needs credentials."""
        wait_for("etcd", lambda: self.etcdctl("get", "ready", "--write-out=json", ROOT))


@contextmanager
def restored(file: Path, store: Store = REAL_ETCD) -> Iterator[Cluster]:
    check_pages(file)
    etcd = RestoredEtcd(store, port=12379)
    try:
        etcd.restore(file)
        yield etcd
    finally:
        etcd.__exit__()


def contents(cluster: Cluster, *options: str) -> tuple[int, Any]:
    response = json.loads(cluster.etcdctl("get", "", "--prefix", "--write-out=json", *options))
    return response["header"]["revision"], response.get("kvs")


def expect_text(text: str, part: str) -> None:
    if part not in text:
        raise Failure(f"expected {part!r} in {text[-1000:]!r}")


def errors_of(*command: str | Path) -> str:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True).stderr


def expect_refusal(etcd: Cluster, line: str, reason: str) -> None:
    expect_text(errors_of(tools.ETCD / "etcdctl", f"--endpoints={etcd.urls}", *line.split()), reason)


def empty_store(remex: Cluster) -> None:
    with restored(save(remex)) as etcd:
        expect(contents(etcd), (1, None))
        etcd.etcdctl("put", "first", "1")
        expect(contents(etcd)[0], 2)


def keys_and_leases(remex: Cluster) -> None:
    # These keys need a tree of three levels.
    lines = [json.dumps({"key": f"many/{number}", "value": "v" * (number % 300)}) for number in range(5000)]
    Path("many.ndjson").write_text("\n".join(lines))
    native(remex, "import", "many.ndjson", "--yes")
    lease = remex.etcdctl("lease", "grant", "900").split()[1]
    remex.etcdctl("put", "leased", "x" * 100_000, f"--lease={lease}")
    for line in ["put many/7 again", "put gone/a 1", "put gone/b 2", "del gone/ --prefix"]:
        remex.etcdctl(*line.split())
    revision, keys = contents(remex)
    expect(check_pages(save(remex)), revision)
    with restored(FILE) as etcd:
        expect(contents(etcd), (revision, keys))
        expect_refusal(etcd, f"get leased --rev={revision - 1}", "has been compacted")
        expect_refusal(etcd, f"watch leased --rev={revision - 1}", "has been compacted")
        arguments = [f"--endpoints={etcd.urls}", "watch", "gone/", "--prefix", f"--rev={revision}"]
        watch = start("watch", tools.ETCD / "etcdctl", *arguments)
        wait_for("the last deletes", lambda: log_of("watch").read_text().count("DELETE") == 2)
        kill(watch)
        expect_text(etcd.etcdctl("lease", "timetolive", lease), "TTL(900s)")
        etcd.etcdctl("lease", "revoke", lease)
        etcd.etcdctl("del", "many/", "--prefix")
        etcd.etcdctl("compact", "--physical", str(revision + 2))
        expect(contents(etcd), (revision + 2, None))
        check_pages(save(etcd, file=Path("changed.db")))
        for changed in [Path("changed.db"), etcd.nodes[0].data / "member/snap/db"]:
            refusal = errors_of(remex.store.program, "snapshot", "restore", changed, "--data-dir=refused")
            expect_text(refusal, "etcd has changed it")
        etcd.etcdctl("defrag")


def converted_backup(remex: Cluster) -> None:
    """Each release of etcd restores the file with its own tool."""
    native(remex, "snapshot", "save", "backup")
    run(remex.store.program, "snapshot", "convert", "backup", "--to=etcd", FILE, "--etcd-only")
    for folder in [tools.ETCD, tools.ETCD_3_6, tools.ETCD_3_5, tools.ETCD_3_4]:
        with restored(FILE, Store("etcd", folder / "etcd")) as etcd:
            expect(contents(etcd), contents(remex))


def skipped_revisions(remex: Cluster) -> None:
    """After a restore in Remex, no key has the revision of the store."""
    keys = contents(remex)[1]
    remex.restore(save(remex))
    revision = contents(remex)[0]
    expect_text(native(remex, "history", "gone/a"), "delete")
    expect(check_pages(save(remex)), revision)
    with restored(FILE) as etcd:
        expect(contents(etcd), (revision, keys))


def users_and_roles(remex: Cluster) -> None:
    Path("password").write_text("native-password")
    native(remex, "auth", "user", "add", "ada", "--password-file=password")
    for line in [
        *["user add root:secret", "user add app:word", "user add robot --no-password", "role add reader"],
        *["role grant-permission reader read many/ --prefix", "role grant-permission reader write own"],
        *["user grant-role app reader", "user grant-role root reader", "user grant-role root root"],
        "auth enable",
    ]:
        remex.etcdctl(*line.split())
    with restored(save(remex, ROOT)) as etcd:
        warning = "not bcrypt hashes: ada;"
        wait_for("the warning", lambda: warning in log_of("remex-2379").read_text())
        expect_text(errors_of(remex.store.program, "snapshot", "verify", FILE), warning)
        for line in ["user list", "role list", "user get root", "user get app", "role get reader"]:
            expect(etcd.etcdctl(*line.split(), ROOT), remex.etcdctl(*line.split(), ROOT))
        expect(etcd.etcdctl("get", "many/7", "--user=app:word"), "many/7\nagain\n")
        expect_refusal(etcd, "put many/7 x --user=app:word", "permission denied")
        expect_refusal(etcd, "get many/7", "user name is empty")
        for login in ["app:wrong", "ada:native-password", "robot:any"]:
            expect_refusal(etcd, f"get many/7 --user={login}", "authentication failed")
