"""Sends requests to an API server of Kubernetes."""

import json
from collections.abc import Iterator
from typing import Any

import requests

from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure

CORE = "/api/v1/namespaces/default"


class ApiServer:
    """One API server, and a session that has the credentials of an administrator."""

    def __init__(self, url: str, session: requests.Session) -> None:
        self._url = url
        self._session = session

    def status_of(self, method: str, path: str, body: object = None) -> int:
        return self._send(method, path, json=body).status_code

    def call(self, method: str, path: str, body: object = None, **query: object) -> requests.Response:
        """Sends a request that must succeed."""
        response = self._send(method, path, json=body, params=query, stream="watch" in query)
        if not response.ok:
            raise Failure(f"{method} {path}: {response.status_code} {response.text[:500]}")
        return response

    def get(self, path: str, **query: object) -> Any:
        return self.call("GET", path, **query).json()

    def get_protobuf(self, path: str) -> bytes:
        response = self._send("GET", path, headers={"Accept": "application/vnd.kubernetes.protobuf"})
        if not response.ok:
            raise Failure(f"GET {path}: {response.status_code} {response.content[:500]!r}")
        return response.content

    def create(self, path: str, name: str, **fields: object) -> Any:
        return self.call("POST", path, {"metadata": {"name": name}, **fields}).json()

    def list_names(self, path: str, **query: object) -> list[str]:
        return names_in(self.get(path, **query))

    def watch(self, path: str) -> Iterator[tuple[str, str]]:
        """Starts a watch now, and returns the type and the object name of each later event."""
        version = self.get(path, limit=1)["metadata"]["resourceVersion"]
        response = self.call("GET", path, watch=1, resourceVersion=version)
        events = map(json.loads, response.iter_lines())
        return ((event["type"], event["object"]["metadata"].get("name", str(event))) for event in events)

    def _send(self, method: str, path: str, **options: Any) -> requests.Response:
        return self._session.request(method, self._url + path, timeout=WAIT_SECONDS_MAX, **options)


def names_in(page: Any) -> list[str]:
    return [item["metadata"]["name"] for item in page["items"]]
