"""Runs the test suite of a client library, and records each test as a check."""

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from xml.etree import ElementTree

from acceptance.processes import Failure, start
from acceptance.trial import Trial

# The failure of each test that ran, or None if it passed.
Results = dict[str, str | None]


def judge_suite(trial: Trial, tests: int, run_tests: Callable[[Sequence[str]], Results]) -> None:
    """`run_tests` runs the named tests, or else all, on a new cluster. Exactly `tests` tests must run.

    These suites sleep for fixed times, which are too short for a busy machine. So a test that fails gets a
    second run, and the summary names it.
    """
    results = run_tests([])
    if len(results) != tests:
        raise Failure(f"{len(results)} tests ran instead of {tests}")
    failed = {name: text for name, text in results.items() if text and not trial.find_reason(name, text)}
    if failed:
        again = run_tests(list(failed))
        for name, text in failed.items():
            results[name] = again.get(name, text)
            if results[name] is None:
                trial.report(f"passed only at the second attempt: {name}", text)
                trial.notes.append(f"{name} needed two attempts")
    for name, failure in results.items():
        trial.record(name, failure)


def run_pytest(folder: Path, arguments: Sequence[str], names: Sequence[str], **variables: str) -> Results:
    report = Path("report.xml").resolve()
    report.unlink(missing_ok=True)
    start(
        "pytest",
        *[sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-p", "no:schemathesis"],
        *["--verbose", "--durations=5", "--tb=short"],
        *[f"--junitxml={report}", "-k", " or ".join(name.rpartition(".")[2] for name in names), *arguments],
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
