"""Runs the test suite of a client library, and records each test as a check."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree

from dev.acceptance.processes import Failure, start
from dev.acceptance.trial import Trial

# The failure of each test that ran, or None if it passed.
Results = dict[str, str | None]


def judge_suite(trial: Trial, tests: int, results: Results) -> None:
    """Exactly `tests` tests must have run. A failed test is not repeated, because that would hide a race."""
    if len(results) != tests:
        raise Failure(f"{len(results)} tests ran instead of {tests}")
    for name, failure in results.items():
        trial.record(name, failure)


def run_pytest(folder: Path, arguments: Sequence[str], **variables: str) -> Results:
    report = Path("report.xml").resolve()
    start(
        "pytest",
        *[sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-p", "no:schemathesis"],
        *["--verbose", "--durations=5", "--tb=short"],
        *[f"--junitxml={report}", *arguments],
        cwd=folder,
        env=os.environ | variables,
    ).wait()
    results: Results = {}
    for case in ElementTree.parse(report).iter("testcase"):
        if case.find("skipped") is None:
            problems = [*case.iter("failure"), *case.iter("error")]
            name = f"{case.attrib['classname']}.{case.attrib['name']}".lstrip(".")
            results[name] = "\n".join(str(p.text) for p in problems) if problems else None
    return results
