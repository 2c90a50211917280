"""Schemathesis generates requests from /openapi.json, and compares the responses with the document.

It runs once without users and once with them. No operation is excluded: see `openapi/hooks.py`.
"""

import os
import sys
from pathlib import Path

from openapi_spec_validator import validate

from dev.acceptance.openapi.node import PORT, SPARE_PORT, URL, send, serve
from dev.acceptance.processes import Failure, expect, log_of, start
from dev.acceptance.tools import REPOSITORY
from dev.acceptance.trial import Trial

QUICK = ["--seed=1", "--phases=examples,fuzzing", "--max-examples=5"]


def judge(trial: Trial) -> None:
    for has_users in [False, True]:
        with (
            serve(trial.store.program, "n1", PORT),
            serve(trial.store.program, "n2", SPARE_PORT, "--wait", "--wait-after-removal"),
        ):
            if not has_users:
                with trial.check("the document is valid"):
                    validate(send("GET", "/openapi.json"))
            with trial.check("the responses conform with users" if has_users else "the responses conform"):
                run_schemathesis(has_users, trial.fuzz_seconds)
    statuses = [line.split() for line in Path("statuses").read_text().splitlines()]
    succeeded = {name for name, status in statuses if status.startswith("2")}
    operations = {name for name, _ in statuses}
    summary = f"success in {len(succeeded)} of {len(operations)} operations"
    trial.notes.append(f"{len(statuses)} requests, {summary}")
    # Errors alone would leave the schemas of the responses untested.
    trial.record("most operations succeed", summary if len(succeeded) < 0.8 * len(operations) else None)


def run_schemathesis(has_users: bool, seconds: int | None) -> None:
    tokens = create_examples()
    send("POST", "/v1/auth/enable" if has_users else "/v1/auth/disable", token=tokens["ROOT_TOKEN"])
    name = "schemathesis-with-users" if has_users else "schemathesis"
    process = start(
        name,
        *[sys.executable, "-B", "-m", "schemathesis.cli", "--no-color"],
        *[
            "--config-file",
            f"{REPOSITORY}/dev/acceptance/openapi/schemathesis.toml",
            "run",
            f"{URL}/openapi.json",
        ],
        *([f"--max-time={seconds}"] if seconds else QUICK),
        env=os.environ | tokens | {"PYTHONPATH": str(REPOSITORY)},
    )
    if process.wait() != 0:
        raise Failure(log_of(name).read_text()[-10_000:])
    # Without this state, most requests would have been refused early.
    expect(send("GET", "/v1/auth/status", token=tokens["ROOT_TOKEN"])["enabled"], has_users)


def create_examples() -> dict[str, str]:
    """Creates the objects that the examples of the document name, and returns tokens for the hooks."""
    send("PUT", "/v1/kv/app/config", {"replicas": 3})
    send("PUT", "/v1/kv/app/config", {"replicas": 4})
    send("POST", "/v1/batch", [{"put": {"key": "app/bytes", "base64": "AP8="}}])
    send("POST", "/v1/leases", {"ttl": "1d", "id": "2a"})
    send("POST", "/v1/locks/jobs", {"lease": "2a", "value": "judge"})
    send("PUT", "/v1/quotas/logs", {"prefix": "log/", "bytes": "1GiB"})
    send("PUT", "/v1/backups/schedule", {"to": str(Path("backups").resolve())})
    send("POST", "/v1/auth/roles", {"name": "app"})
    send("POST", "/v1/auth/roles/app/grant", {"verb": "read", "prefix": "app/"})
    send("POST", "/v1/auth/users", {"name": "ada", "password": "only an example", "roles": ["app"]})
    send("POST", "/v1/auth/users", {"name": "judge", "roles": ["root"]})
    users = {"ROOT_TOKEN": "judge", "LIMITED_TOKEN": "ada"}
    return {name: send("POST", "/v1/auth/tokens", {"user": user})["token"] for name, user in users.items()}
