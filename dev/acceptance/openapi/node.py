"""Nodes of Remex with the native API, in the network of one acceptance test."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import requests

from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, kill, start, wait_for

PORT = 7480
URL = f"http://127.0.0.1:{PORT}"
# A second node, which the first one can add to its cluster.
SPARE_PORT = 7490


def peer_address(port: int) -> str:
    return f"127.0.0.1:{port + 1}"


@contextmanager
def serve(program: Path, name: str, port: int, *options: str) -> Iterator[None]:
    process = start(
        name,
        program,
        *["serve", "--name", name, "--data-dir", tempfile.mkdtemp(), *options],
        *["--listen", f"127.0.0.1:{port}", "--peer-listen", peer_address(port)],
    )
    try:
        check = "livez" if "--wait" in options else "readyz"
        wait_for(f"node {name}", lambda: requests.get(f"http://127.0.0.1:{port}/{check}").ok)
        yield
    finally:
        kill(process)


def send(method: str, path: str, body: Any = None, token: str | None = None) -> Any:
    """Returns the response to a request that must succeed."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    response = requests.request(method, URL + path, json=body, headers=headers, timeout=WAIT_SECONDS_MAX)
    if not response.ok:
        raise Failure(f"{method} {path} failed: {response.text}")
    return response.json() if response.content else None
