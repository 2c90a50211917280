"""Measures how long clients pause for a restart of all members of etcd, and for a prepared swap to Remex.

Three members run on loopback. A pause lasts from the kill of all members until a put succeeds.
"""

import argparse
import base64
import http.client
import json
import os
import random
import socket
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, Process, expect, kill, run, start, wait_for
from dev.acceptance.tools import install_etcd

MEMBERS = 3
TRANSACTION_PUTS = 100
WRITERS = 8


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def call(connection: http.client.HTTPConnection, path: str, body: object) -> Any:
    connection.request("POST", f"/v3/{path}", json.dumps(body))
    response = connection.getresponse()
    text = response.read()
    if response.status != http.HTTPStatus.OK:
        raise Failure(f"{path}: {text!r}")
    return json.loads(text)


class Members:
    """Members that run etcd or Remex with the same options."""

    def __init__(self) -> None:
        self.client_ports = [free_port() for _ in range(MEMBERS)]
        self.peer_urls = [f"http://127.0.0.1:{free_port()}" for _ in range(MEMBERS)]
        self.processes: list[Process] = []

    def options(self, number: int) -> list[str]:
        client_url = f"http://127.0.0.1:{self.client_ports[number]}"
        cluster = ",".join(f"m{at}={url}" for at, url in enumerate(self.peer_urls))
        return [
            f"--name=m{number}",
            f"--data-dir=m{number}",
            f"--listen-client-urls={client_url}",
            f"--advertise-client-urls={client_url}",
            f"--listen-peer-urls={self.peer_urls[number]}",
            f"--initial-advertise-peer-urls={self.peer_urls[number]}",
            f"--initial-cluster={cluster}",
            f"--quota-backend-bytes={8 << 30}",
        ]

    def connect(self, number: int, seconds: float = WAIT_SECONDS_MAX) -> http.client.HTTPConnection:
        return http.client.HTTPConnection("127.0.0.1", self.client_ports[number], timeout=seconds)

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
        for process in self.processes:
            kill(process)

    def restart(self, *program: str | Path) -> float:
        """Replaces all members by a program, and returns the pause in seconds."""
        began = time.monotonic()
        self.stop()
        self.processes = [start(f"m{at}", *program, *self.options(at)) for at in range(MEMBERS)]
        attempt = 0
        while not self.accepts_put(attempt % MEMBERS):
            if time.monotonic() - began > WAIT_SECONDS_MAX:
                raise Failure(f"no put has succeeded:\n{Path('logs/m0.log').read_text()[-2000:]}")
            attempt += 1
            time.sleep(0.01)
        return time.monotonic() - began

    def accepts_put(self, number: int) -> bool:
        try:
            # A member without a leader would hold the put for seconds.
            call(self.connect(number, seconds=0.2), "kv/put", {"key": encode(b"probe")})
        except (Failure, OSError, http.client.HTTPException):
            return False
        return True

    def count(self, number: int) -> int:
        everything = {"key": encode(b"/"), "range_end": encode(b"0"), "count_only": True}
        response = wait_for("a count", lambda: call(self.connect(number), "kv/range", everything))
        return int(response.get("count", 0))

    def fill(self, megabytes: int, value_bytes: int) -> None:
        connection = self.connect(0)
        values = random.Random(1)
        for batch in range(megabytes * 1_000_000 // value_bytes // TRANSACTION_PUTS):
            keys = [encode(f"/data/{batch}/{at}".encode()) for at in range(TRANSACTION_PUTS)]
            puts = [{"key": key, "value": encode(values.randbytes(value_bytes))} for key in keys]
            call(connection, "kv/txn", {"success": [{"request_put": put} for put in puts]})

    def write(self, writes: int) -> None:
        def write_share(writer: int) -> None:
            connection = self.connect(writer % MEMBERS)
            for at in range(writer, writes, WRITERS):
                key = encode(f"/later/{at % 1000}".encode())
                call(connection, "kv/put", {"key": key, "value": encode(random.Random(at).randbytes(1000))})

        with ThreadPoolExecutor(WRITERS) as writers:
            list(writers.map(write_share, range(WRITERS)))


def measure(options: argparse.Namespace, members: Members) -> None:
    members.restart(options.etcd)
    members.fill(options.megabytes, options.value_bytes)
    for number in range(MEMBERS if options.prepare else 0):
        began = time.monotonic()
        run(options.program, "as", "etcd", "--prepare", *members.options(number))
        print(f"--prepare on m{number}: {time.monotonic() - began:.1f} s")
    members.write(options.writes)
    keys = members.count(0)
    print(f"restart of etcd: {members.restart(options.etcd):.2f} s")
    for number in range(MEMBERS):
        expect(members.count(number), keys)
    print(f"swap to Remex: {members.restart(options.program, 'as', 'etcd', '--adopt'):.2f} s")
    for number in range(MEMBERS):
        expect(members.count(number), keys)


def main() -> None:
    def program(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser("python3 -m dev.acceptance.pause", description=__doc__)
    parser.add_argument("--program", type=program, required=True, help="a release build of remex")
    parser.add_argument("--etcd", type=program, help="another etcd than 3.7")
    parser.add_argument("--megabytes", type=int, default=500)
    parser.add_argument("--value-bytes", type=int, default=8000)
    parser.add_argument("--writes", type=int, default=10_000, help="puts after the preparation")
    parser.add_argument("--prepare", action=argparse.BooleanOptionalAction, default=True)
    options = parser.parse_args()
    options.etcd = options.etcd or install_etcd()
    members = Members()
    with tempfile.TemporaryDirectory(prefix="remex-pause-") as directory:
        os.chdir(directory)
        Path("logs").mkdir()
        try:
            measure(options, members)
        finally:
            members.stop()


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(str(failure))
