"""Runs the test suite of a client library, and records each test as a check."""

import os
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree

from dev.acceptance import tools
from dev.acceptance.cluster import Store
from dev.acceptance.processes import Failure, log_of, start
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


def judge_go_tests(trial: Trial, store: Store, tests: Sequence[str], *options: str) -> None:
    """Runs tests of the folder `go`, and records each of their direct subtests."""
    log = f"go-{store.name}"
    process = start(
        log,
        tools.GO_TESTS,
        *[f"-store={store.name}", f"-program={store.program}", "-logs=logs", *options],
        *[f"-test.run=^({'|'.join(tests)})$", "-test.v", "-test.timeout=0"],
    )
    code = process.wait()
    output = log_of(log).read_text(errors="replace")
    verdicts = re.findall(r"^(?: {4})?--- (\w+): (\S+)", output, re.MULTILINE)
    for verdict, name in verdicts:
        failure = None if verdict == "PASS" else f"{verdict}: search for this name in {log}.log"
        trial.record(f"{name} on {store.name}", failure)
    if code != 0 or not set(tests) <= {name for _, name in verdicts}:
        raise Failure(f"the Go tests on {store.name} have failed: {find_errors(output) or output[-2000:]}")


def find_errors(output: str) -> str:
    return "\n".join(re.findall(r"^\s+Error Trace:.*\n(?:.*\n){1,6}", output, re.MULTILINE)[:5])
