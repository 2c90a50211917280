"""Starts other programs, and waits for conditions."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

# No wait is a measurement. The limit only ends a run that will never succeed.
WAIT_SECONDS_MAX = 120

T = TypeVar("T")
Process = subprocess.Popen[bytes]


class Failure(Exception):
    """A program did not do what the acceptance test expected."""


def expect(actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"expected {expected!r:.1000}, got {actual!r:.1000}")


def wait_for(
    what: str, probe: Callable[[], T | None], seconds: float = WAIT_SECONDS_MAX, pause_seconds: float = 0.2
) -> T:
    """Calls `probe` until it returns a true value without an error, and returns that value."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if value := probe():
                return value
            cause = ""
        except (Failure, OSError) as error:
            cause = f": {error}"
        if time.monotonic() > deadline:
            raise Failure(f"waited {seconds} s for {what}{cause}")
        time.sleep(pause_seconds)


def run(*command: str | Path) -> str:
    """Returns the standard output of a command that must succeed."""
    result = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX
    )
    if result.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} failed: {result.stderr.strip()[-1000:]}")
    return result.stdout


def log_of(name: str) -> Path:
    return Path("logs", f"{name}.log")


def start(name: str, *command: str | Path, **options: Any) -> Process:
    """Starts a program in the background, and appends its output to the log with this name."""
    with log_of(name).open("ab") as log:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)


def kill(process: Process) -> None:
    process.kill()
    process.wait()
