"""Measures what a mirror costs the etcd that it reads. Each case starts a single etcd on loopback."""

import argparse
import http.client
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev.acceptance.pause import call, encode, free_port
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, Process, kill, run, start, wait_for
from dev.acceptance.tools import install_etcd

TRANSACTION_BYTES = 50_000
PLAIN_PAGE_KEYS = 10_000
LARGE_BYTES = 1_500_000
LEASES = 100_000
WRITERS = 16
COPY_SECONDS_MAX = 1200

# etcd then keeps no old writes in memory after a restart, and collects its garbage on request.
MEMORY_OPTIONS = ["--snapshot-count=20", "--enable-pprof"]

# Longer than the interval at which the mirror lists that many leases.
REST_SECONDS = 110


def key(number: int) -> str:
    return f"/k/{number:08}"


def connect(port: int) -> http.client.HTTPConnection:
    return http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS_MAX)


def get(port: int, path: str) -> bytes:
    connection = connect(port)
    connection.request("GET", path)
    return connection.getresponse().read()


class Pair:
    """An etcd and its mirror."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.etcd: Process | None = None
        self.mirror: Process | None = None

    def restart_etcd(self) -> None:
        self.stop()
        urls = [f"--listen-client-urls={self.url}", f"--advertise-client-urls={self.url}"]
        peer = f"--listen-peer-urls=http://127.0.0.1:{free_port()}"
        extra = MEMORY_OPTIONS if self.options.case in ["memory", "backlog"] else []
        self.etcd = start("etcd", self.options.etcd, *urls, peer, "--max-txn-ops=10000", *extra)
        wait_for("etcd", lambda: call(connect(self.port), "kv/range", {"key": encode(b"k")}))

    def stop(self) -> None:
        for process in filter(None, [self.mirror, self.etcd]):
            kill(process)

    def fill(self, sizes: Iterable[int]) -> None:
        connection = connect(self.port)
        puts: list[object] = []
        total = 0
        for number, size in enumerate(sizes):
            if total >= TRANSACTION_BYTES:
                call(connection, "kv/txn", {"success": puts})
                puts, total = [], 0
            puts.append({"request_put": {"key": encode(key(number).encode()), "value": encode(b"v" * size)}})
            total += size
        call(connection, "kv/txn", {"success": puts})

    def read(self, keys: int, *options: str) -> None:
        etcdctl = self.options.etcd.with_name("etcdctl")
        for first in range(0, keys, PLAIN_PAGE_KEYS):
            run(etcdctl, "--endpoints", self.url, "get", key(first), key(first + PLAIN_PAGE_KEYS), *options)

    def restart_mirror(self) -> None:
        """Returns when the mirror has a key that etcd gets now."""
        if self.mirror:
            kill(self.mirror)
        revision = int(call(connect(self.port), "kv/put", {"key": encode(b"probe")})["header"]["revision"])
        port = free_port()
        ports = [f"--listen=127.0.0.1:{port}", f"--peer-listen=127.0.0.1:{free_port()}"]
        self.mirror = start("mirror", self.options.program, "serve", "--mirror", self.url, *ports)

        def is_in_sync() -> bool:
            mirror = json.loads(get(port, "/v1/cluster")).get("mirror") or {}
            return mirror.get("state") == "in_sync" and mirror.get("revision") == revision

        wait_for("the mirror", is_in_sync, COPY_SECONDS_MAX)

    def seconds_of(self, work: Callable[[], None]) -> float:
        """Returns the processor time of etcd."""

        def ticks() -> int:
            assert self.etcd
            return sum(map(int, Path(f"/proc/{self.etcd.pid}/stat").read_text().split()[13:15]))

        before = ticks()
        work()
        return (ticks() - before) / os.sysconf("SC_CLK_TCK")

    def mebibytes_of(self, work: Callable[[], None]) -> int:
        """Returns how far the heap of etcd rises, including its garbage."""

        def heap_bytes() -> int:
            metrics = get(self.port, "/metrics")
            return int(float(metrics.split(b"\ngo_memstats_heap_inuse_bytes ")[1].split()[0]))

        get(self.port, "/debug/pprof/heap?gc=1")
        before = peak = heap_bytes()
        with ThreadPoolExecutor() as threads:
            working = threads.submit(work)
            while not working.done():
                peak = max(peak, heap_bytes())
                time.sleep(0.01)
            working.result()
        return (peak - before) >> 20


def copy(pair: Pair) -> None:
    keys = pair.options.keys
    pair.fill([pair.options.value_bytes] * keys)
    print(f"plain read: {pair.seconds_of(lambda: pair.read(keys)):.2f} s")
    print(f"first copy: {pair.seconds_of(pair.restart_mirror):.2f} s")
    print(f"read without values: {pair.seconds_of(lambda: pair.read(keys, '--keys-only')):.2f} s")
    print(f"restart: {pair.seconds_of(pair.restart_mirror):.2f} s")


def memory(pair: Pair) -> None:
    pair.fill(([10] * 500 + [LARGE_BYTES] * 50) * 4 + [TRANSACTION_BYTES] * 40)
    pair.restart_etcd()
    print(f"first copy: {pair.mebibytes_of(pair.restart_mirror)} MiB")


def backlog(pair: Pair) -> None:
    pair.restart_mirror()
    pair.restart_etcd()
    pair.fill([100_000] * 1000)
    pair.restart_etcd()
    print(f"catching up with 100 MB: {pair.mebibytes_of(pair.restart_mirror)} MiB")


def rest(pair: Pair) -> None:
    def grant(count: int) -> None:
        connection = connect(pair.port)
        for _ in range(count):
            call(connection, "lease/grant", {"TTL": 3600})

    def share() -> float:
        return pair.seconds_of(lambda: time.sleep(REST_SECONDS)) / REST_SECONDS

    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(grant, [LEASES // WRITERS] * WRITERS))
    print(f"without a mirror: {share():.1%} of a core")
    print(f"first copy: {pair.seconds_of(pair.restart_mirror):.2f} s")
    print(f"with a mirror: {share():.1%} of a core")


def main() -> None:
    def program(text: str) -> Path:
        return Path(text).resolve()

    cases = {case.__name__: case for case in [copy, memory, backlog, rest]}
    parser = argparse.ArgumentParser("python3 -m dev.acceptance.mirror_cost", description=__doc__)
    parser.add_argument("case", choices=cases)
    parser.add_argument("--program", type=program, required=True, help="a build of remex")
    parser.add_argument("--etcd", type=program, help="another etcd than 3.7, with etcdctl in its folder")
    parser.add_argument("--keys", type=int, default=400_000, help="for the case copy")
    parser.add_argument("--value-bytes", type=int, default=50, help="for the case copy")
    options = parser.parse_args()
    options.etcd = options.etcd or install_etcd()
    pair = Pair(options)
    with tempfile.TemporaryDirectory(prefix="remex-mirror-") as directory:
        os.chdir(directory)
        Path("logs").mkdir()
        try:
            pair.restart_etcd()
            cases[options.case](pair)
        finally:
            pair.stop()


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(str(failure))
