"""Measures how fast a change reaches the folders of many followers, and what a waiting follower costs."""

import argparse
import os
import re
import statistics
import tempfile
import time
from contextlib import ExitStack, chdir
from http.client import HTTPConnection
from pathlib import Path

from dev.acceptance.cluster import Cluster, Store
from dev.acceptance.processes import Process, expect, kill, run, start, wait_for

PORT = 23790
KEYS = 100
ROUNDS = 10
BURST = 1000
IDLE_SECONDS = 20


def put(connection: HTTPConnection, key: int, value: str) -> None:
    connection.request("PUT", f"/v1/kv/app/{key}", value)
    response = connection.getresponse()
    response.read()
    expect(response.status // 100, 2)


def wait_for_value(folders: list[Path], key: int, value: str) -> None:
    for folder in folders:
        wait_for_file(folder / str(key), value)


def wait_for_file(file: Path, value: str) -> None:
    wait_for(str(file), lambda: file.read_text() == value, pause_seconds=0.01)


def read_processor_seconds(process: Process) -> float:
    return int(Path(f"/proc/{process.pid}/schedstat").read_text().split()[0]) / 1e9


def read_megabytes(process: Process, field: str) -> float:
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(re.findall(rf"{field}:\s+(\d+)", status)[0]) * 1024 / 1e6


def measure(connection: HTTPConnection, folders: list[Path], followers: list[Process]) -> None:
    delays = []
    for number in range(ROUNDS):
        time.sleep(1)
        started = time.monotonic()
        put(connection, 0, f"round {number}")
        wait_for_value(folders, 0, f"round {number}")
        delays.append(time.monotonic() - started)
    print(f"last folder after a put: median {statistics.median(delays):.2f} s, at most {max(delays):.2f} s")

    time.sleep(2)
    Path("reloads").write_text("")
    started = time.monotonic()
    for number in range(BURST):
        put(connection, number % KEYS, f"burst {number}")
    seconds = time.monotonic() - started
    wait_for_value(folders, KEYS - 1, f"burst {BURST - 1}")
    time.sleep(2)
    reloads = Path("reloads").stat().st_size / len(folders)
    print(f"{BURST} puts in {seconds:.1f} s: {reloads:.1f} reloads for each follower")

    before = sum(map(read_processor_seconds, followers))
    time.sleep(IDLE_SECONDS)
    share = (sum(map(read_processor_seconds, followers)) - before) / len(followers) / IDLE_SECONDS
    resident = max(read_megabytes(follower, "VmRSS") for follower in followers)
    private = max(read_megabytes(follower, "RssAnon") for follower in followers)
    print(f"a waiting follower: {resident:.1f} MB resident, {private:.1f} MB private, {share:.3%} of a core")


def main() -> None:
    parser = argparse.ArgumentParser("python3 -m dev.acceptance.followers", description=__doc__)
    parser.add_argument("--program", type=Path, required=True)
    parser.add_argument("--followers", type=int, default=200)
    options = parser.parse_args()
    program = options.program.resolve()
    with tempfile.TemporaryDirectory() as name, chdir(name), ExitStack() as running:
        tempfile.tempdir = name
        Path("logs").mkdir()
        cluster = Cluster(Store("remex", program), port=PORT)
        for node in cluster.nodes:
            cluster.start_node(node)
            running.callback(node.kill)
        os.environ["REMEX_ENDPOINTS"] = cluster.urls
        wait_for("healthy nodes", lambda: run(program, "health"), 30)
        connection = HTTPConnection("127.0.0.1", PORT)
        for key in range(KEYS):
            put(connection, key, "x" * 100)
        folders = [Path(f"folder{number}") for number in range(options.followers)]
        followers = []
        for folder in folders:
            arguments = ["export", "app/", f"--dir={folder}", "--follow", "--exec=echo >> reloads"]
            followers.append(start("followers", program, *arguments))
            running.callback(kill, followers[-1])
        wait_for_value(folders, KEYS - 1, "x" * 100)
        # The node may have closed the idle connection. The next request opens another one.
        connection.close()
        measure(connection, folders, followers)


if __name__ == "__main__":
    main()
