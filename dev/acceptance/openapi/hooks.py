"""Schemathesis loads these hooks. They let it test every operation, without waiting or losing its node.

- A stream is cut after a moment, and `wait` is shortened.
- A new member always has the address of the spare node, so the node contacts nothing else.
- A backup always goes to a directory of the test, so the node writes nowhere else and contacts no S3 server.
- A request to remove the tested node, or the test's user, role or token, gets another name instead.
- After a request has changed a setting, a quota or the need for a token, the change is undone.
"""

import io
import itertools
import json
import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

import requests
import schemathesis
import urllib3
from schemathesis import Case, HookContext, Response

from dev.acceptance.openapi.node import SPARE_PORT, peer_address, send
from dev.acceptance.processes import wait_for

STREAM_SECONDS = 0.05
STREAM_SEPARATORS = {"text/event-stream": b"\n\n", "application/x-ndjson": b"\n"}

# The tokens of a user with the role `root`, and of a user with few permissions.
ROOT_TOKEN, LIMITED_TOKEN = os.environ["ROOT_TOKEN"], os.environ["LIMITED_TOKEN"]
HAS_USERS = send("GET", "/v1/auth/status", token=ROOT_TOKEN)["enabled"]
PROTECTED = {
    "n1",
    "judge",
    send("GET", "/v1/node")["id"],
    send("GET", "/v1/auth/whoami", token=ROOT_TOKEN)["token"]["id"],
}
tokens = itertools.cycle([ROOT_TOKEN] * 8 + [LIMITED_TOKEN, None] if HAS_USERS else [None])
media_types = itertools.cycle(["*/*", "*/*", "application/x-ndjson"])


def name_of(case: Case[Any]) -> str:
    return str(case.operation.definition.raw["operationId"])


@schemathesis.hook
def before_load_schema(context: HookContext, raw_schema: dict[str, Any]) -> None:
    """Makes a field that the document lacks a failure. Other protocols add their own fields to `Version`."""
    for name, schema in raw_schema["components"]["schemas"].items():
        if "properties" in schema and name != "Version":
            schema["additionalProperties"] = False


@schemathesis.hook
def before_call(context: HookContext, case: Case[Any], kwargs: dict[str, Any]) -> None:
    kwargs["hooks"] = {"response": cut_stream}
    case.headers["Accept"] = next(media_types)
    if token := next(tokens):
        case.headers["Authorization"] = f"Bearer {token}"
    for fields in [case.query, case.body]:
        if isinstance(fields, dict) and any(map(str.isdigit, str(fields.get("wait")))):
            fields["wait"] = "10ms"
    if "min_revision" in case.query:
        case.headers["Remex-Timeout-Ms"] = "100"
    match name_of(case), case.body:
        case "add_member", dict(body):
            if isinstance(body.get("peer_url"), str):
                body["peer_url"] = peer_address(SPARE_PORT)
        case "create_backup" | "set_backup_schedule", dict(body):
            if isinstance(body.get("to"), str):
                body["to"] = str(Path("backups").resolve())
        case "add_member" | "create_backup" | "set_backup_schedule", _:
            # Other kinds of bodies can contain an address or a path, too.
            case.body = {}
        case "acquire_lock", list():
            # The position of `wait` in a list is unknown.
            case.body = []
        case "remove_member" | "remove_user" | "revoke_role" | "revoke_token", _:
            for name, value in case.path_parameters.items():
                if str(value).lower() in PROTECTED:
                    case.path_parameters[name] = "n2"


def cut_stream(response: requests.Response, **_: Any) -> None:
    """Replaces a stream by its first complete events."""
    separator = STREAM_SEPARATORS.get(response.headers.get("Content-Type", ""))
    if separator is None or "Content-Length" in response.headers:
        return
    stream, received = response.raw, b""

    def stop() -> None:
        # The stream may have ended by itself.
        with suppress(ValueError, RuntimeError, OSError):
            stream.shutdown()

    timer = threading.Timer(STREAM_SECONDS, stop)
    timer.start()
    with suppress(urllib3.exceptions.HTTPError):
        while chunk := stream.read1():
            received += chunk
    timer.cancel()
    timer.join()
    stream.close()
    events = b"".join(received.rpartition(separator)[:2])
    response.raw = urllib3.HTTPResponse(io.BytesIO(events), stream.headers, preload_content=False)


@schemathesis.deserializer("application/x-ndjson")
def read_last_line(context: schemathesis.DeserializationContext, response: Response) -> Any:
    if not response.content:
        # Schemathesis then skips the validation.
        raise NotImplementedError
    return [json.loads(line) for line in response.content.splitlines()][-1]


@schemathesis.hook
def after_call(context: HookContext, case: Case[Any], response: Response) -> None:
    name, status = name_of(case), response.status_code
    if response.request.method != case.operation.method.upper():
        return
    with Path("statuses").open("a") as statuses:
        print(name, status, file=statuses)
    # After a timeout, the change may have been applied.
    if status < 300 or status == 504:
        wait_for(f"the undo of {name}", lambda: undo(name))


def undo(name: str) -> bool:
    match name:
        case "enable_auth" | "disable_auth":
            send("POST", "/v1/auth/enable" if HAS_USERS else "/v1/auth/disable", token=ROOT_TOKEN)
        case "set_setting" | "set_settings":
            for setting in send("GET", "/v1/settings", token=ROOT_TOKEN)["settings"]:
                if setting.startswith("max-"):
                    send("DELETE", f"/v1/settings/{setting}", token=ROOT_TOKEN)
        case "set_quota":
            for quota in send("GET", "/v1/quotas", token=ROOT_TOKEN)["quotas"]:
                if quota.get("prefix") != "log/":
                    send("DELETE", f"/v1/quotas/{quota['name']}", token=ROOT_TOKEN)
        case "set_backup_schedule":
            send("PUT", "/v1/backups/schedule", {"to": str(Path("backups").resolve())}, ROOT_TOKEN)
        case "set_log_level":
            send("PUT", "/v1/log-level", {"level": "info"}, ROOT_TOKEN)
    return True
