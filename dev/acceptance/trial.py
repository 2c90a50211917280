"""Collects the checks of one acceptance test, and compares the failed ones with `differences.toml`."""

import sys
import textwrap
import time
import tomllib
import traceback
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from dev.acceptance.cluster import REAL_ETCD, Store
from dev.acceptance.processes import Failure

DIFFERENCES = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())


class Trial:
    """One run of one acceptance test against one store."""

    def __init__(self, judge: str, options: Namespace) -> None:
        self.judge = judge
        self.store = Store(options.store, options.program)
        self.arm_program: Path | None = options.arm_program
        self.timed: bool = options.timed
        self.fuzz_seconds: int | None = options.fuzz
        self.seeds = range(options.seed, options.seed + options.runs)
        self.etcd_programs: Path = options.etcd
        self.keep_after: str | None = options.keep_after
        self.cases: list[str] = options.case
        self.notes: list[str] = []
        self.passed = 0
        self.known = 0
        self.failed = 0
        self._started = time.monotonic()

    @property
    def both_stores(self) -> list[Store]:
        """The real etcd as a control, which shows that a test is right, and the store."""
        return [REAL_ETCD, self.store] if self.store.is_remex else [self.store]

    def run(self, judge: Callable[["Trial"], None]) -> None:
        try:
            judge(self)
        except Exception as error:
            self.record("the acceptance test runs to its end", describe(error))

    @contextmanager
    def check(self, name: str) -> Iterator[None]:
        """Records whether a block raises an error. The acceptance test continues in both cases."""
        try:
            yield
        except Exception as error:
            self.record(name, describe(error))
        else:
            self.record(name, None)

    def record(self, name: str, failure: str | None) -> None:
        if failure is None:
            self.passed += 1
        elif reason := self.find_reason(name, failure):
            self.known += 1
            self.report(f"known difference: {name}", reason)
        else:
            self.failed += 1
            self.report(f"FAILED: {name}", failure)

    def find_reason(self, name: str, failure: str) -> str | None:
        """Returns why a check may fail. Another symptom than the listed one is a new failure."""
        for entry in DIFFERENCES.get(self.judge, []):
            if self.store.name in entry["stores"] and name in entry["checks"] and entry["symptom"] in failure:
                return str(entry["reason"])
        return None

    def announce(self, step: str) -> None:
        """Shows the progress of an acceptance test that runs for many minutes."""
        sys.stderr.write(f"{self.judge}: {time.monotonic() - self._started:4.0f} s: {step}\n")

    def report(self, heading: str, details: str) -> None:
        sys.stderr.write(f"{self.judge}: {heading}\n{textwrap.indent(details.strip(), '    ')}\n")

    def summarize(self) -> str:
        parts = [f"{self.passed} of {self.passed + self.known + self.failed} checks pass"]
        parts += [f"known differences: {self.known}"] if self.known else []
        parts += [f"FAILED: {self.failed}"] if self.failed else []
        parts += [*self.notes, f"{time.monotonic() - self._started:.0f} s"]
        return f"{self.judge} on {self.store.name}: {'; '.join(parts)}"


def describe(error: Exception) -> str:
    return str(error) if isinstance(error, Failure) else "".join(traceback.format_exception(error))
