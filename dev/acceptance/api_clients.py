"""Clients that keep an API server of Kubernetes busy while its store changes."""

import itertools
import json
import time
from collections.abc import Callable
from contextlib import suppress
from threading import Event, Thread
from typing import Any

from dev.acceptance.api_server import CORE, ApiServer
from dev.acceptance.processes import Failure, wait_for

CONFIG_MAPS = f"{CORE}/configmaps"


class Clients:
    """A client that creates objects with this prefix, and one that watches all. Both run until `stop`."""

    def __init__(self, api: ApiServer, prefix: str, pause_seconds: float) -> None:
        self._api = api
        self._names = (f"{prefix}-{number}" for number in itertools.count())
        self._pause_seconds = pause_seconds
        self._stopped = Event()
        self._write_times: list[float] = []
        # Both have the resource version for each name.
        self.acknowledged: dict[str, str] = {}
        self.watched: dict[str, str] = {}
        self.lists = 0
        for work in [self._write, self._watch]:
            Thread(target=self._repeat, args=[work], daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    def wait_for_writes(self) -> None:
        count = len(self.acknowledged) + 10
        wait_for("further writes", lambda: len(self.acknowledged) >= count)

    def measure_pause(self, since: float) -> float:
        """Returns the longest time between two writes, of which the later one is after this moment."""
        pairs = itertools.pairwise(self._write_times.copy())
        return max(later - earlier for earlier, later in pairs if later > since)

    def _repeat(self, work: Callable[[], None]) -> None:
        while not self._stopped.wait(self._pause_seconds):
            with suppress(Failure, OSError):
                work()

    def _write(self) -> None:
        self.acknowledged |= versions_of([self._api.create(CONFIG_MAPS, next(self._names))])
        self._write_times.append(time.monotonic())

    def _watch(self) -> None:
        page = self._api.get(CONFIG_MAPS)
        self.watched = versions_of(page["items"])
        self.lists += 1
        stream = self._api.call(
            "GET", CONFIG_MAPS, watch=1, resourceVersion=page["metadata"]["resourceVersion"]
        )
        for event in map(json.loads, stream.iter_lines()):
            if event["type"] == "ERROR" or self._stopped.is_set():
                return
            self.watched |= versions_of([event["object"]])


def versions_of(items: list[Any]) -> dict[str, str]:
    return {item["metadata"]["name"]: item["metadata"]["resourceVersion"] for item in items}
