"""The namespace of one case, the commands that run in it, and the questions to its application."""

import json
import re
import secrets
import shlex
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeVar

import requests

from dev.acceptance.api_server import ApiServer
from dev.acceptance.nodes.kubeadm import has_condition_ready
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, wait_for
from dev.acceptance.undo.objects import PORT, Object, describe

# These paths are below the home directory of the machine.
LOGS = Path("cases")
RESULTS = Path("results.json")
# The guide promises that pods run within this time after an undo.
HEALING_SECONDS_MAX = 60
# An undo may wait for stopping pods, and then for the workloads.
COMMAND_SECONDS_MAX = 300
# The exit code of an undo that has left out an object.
INCOMPLETE = 8
# A controller that works against the undo has this time to show it.
STABLE_SECONDS = 4
POLL_SECONDS = 1

T = TypeVar("T")
Result = subprocess.CompletedProcess[str]


class Case:
    """Objects outside of the namespace have `id` in their name, so that a case can run again at once."""

    def __init__(self, api: ApiServer, name: str) -> None:
        self.api = api
        self.id = f"{name}-{secrets.token_hex(2)}"
        self.namespace = self.id
        self.folder = Path("/var/lib/cases", self.id)
        self.folder.mkdir(parents=True)
        self._log = LOGS / f"{name}.log"
        self._log.write_text("")
        self._leftovers = [f"namespace/{self.id}"]
        self._risky_prefixes: list[str] = []

    def create_namespace(self) -> None:
        self.api.create("/api/v1/namespaces", self.namespace)
        self.wait("the service account", lambda: self.list_objects("serviceaccounts"))

    def delete_namespace(self) -> None:
        self.kubectl("delete", "namespace", self.namespace)

    def clean_up(self) -> None:
        for prefix in self._risky_prefixes:
            self.attempt("etcdctl", "del", "--prefix", prefix)
        self.attempt("kubectl", "delete", "--wait=false", "--ignore-not-found", *self._leftovers)

    def remove_later(self, *objects: str) -> None:
        self._leftovers += objects

    def remove_keys_later(self, prefix: str) -> None:
        """A wrong undo writes keys that the API server can neither read nor delete."""
        self._risky_prefixes.append(prefix)

    def log_failure(self, failure: str) -> None:
        kinds = "all,endpointslices,configmaps,persistentvolumeclaims,events"
        with suppress(Failure):
            self.kubectl("get", kinds, "--output=wide")
            self.remex("kube", "log", "--namespace", self.namespace, "--all", "--limit=200", "--output=table")
        self._write_log(f"FAILED: {failure}")

    def attempt(self, *command: str | Path, stdin: str = "") -> Result:
        began = time.monotonic()
        self._write_log(f"$ {shlex.join(map(str, command))}")
        result = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX
        )
        seconds = time.monotonic() - began
        self._write_log(f"exit code {result.returncode}, {seconds:.0f} s\n{result.stdout}{result.stderr}")
        return result

    def run(self, *command: str | Path, stdin: str = "") -> Result:
        """Runs a command that must succeed."""
        result = self.attempt(*command, stdin=stdin)
        expect_code(result, 0)
        return result

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self.run("kubectl", f"--namespace={self.namespace}", *arguments, stdin=stdin).stdout

    def helm(self, *arguments: str | Path) -> str:
        return self.run("helm", f"--namespace={self.namespace}", *arguments).stdout

    def remex(self, *arguments: str) -> str:
        return self.run("remex", *arguments).stdout

    def apply(self, *objects: Object) -> None:
        listing = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(listing))

    def patch(self, name: str, patch: object, *options: str) -> None:
        self.kubectl("patch", name, "--type=merge", f"--patch={json.dumps(patch)}", *options)

    def get(self, name: str) -> Any:
        return json.loads(self.kubectl("get", name, "--output=json"))

    def exists(self, name: str) -> bool:
        return bool(self.kubectl("get", name, "--ignore-not-found", "--output=name"))

    def list_objects(self, kind: str, **query: object) -> list[Any]:
        """Lists a kind of the core group. This is much cheaper than kubectl."""
        return list(self.api.get(f"/api/v1/namespaces/{self.namespace}/{kind}", **query)["items"])

    def list_pods(self, app: str) -> list[Any]:
        return self.list_objects("pods", labelSelector=f"app={app}")

    def read_revision(self) -> int:
        """Returns the present revision of the store."""
        return int(self.api.get("/api/v1/namespaces", limit=1)["metadata"]["resourceVersion"])

    def find_change(self, name: str, after: int) -> int:
        """Returns the revision of the first entry that the log has for an object after this revision."""
        log = self.remex("kube", "log", name, "--namespace", self.namespace, f"--since={after + 1}")
        return int(json.loads(log.splitlines()[-1])["revision"])

    def attempt_undo(self, *arguments: str) -> Result:
        return self.attempt("remex", "kube", "undo", "--namespace", self.namespace, "--yes", *arguments)

    def undo(self, revision: int, *arguments: str, code: int = 0) -> Result:
        """Returns the namespace, or a selection in it, to this revision."""
        result = self.attempt_undo(f"--to={revision}", *arguments)
        expect_code(result, code)
        return result

    def follow_advice(self, result: Result) -> None:
        """Runs the printed commands of kubectl. Without one, restarts the named pods as the guide says."""
        expect(re.findall(r"kubectl (?:delete|scale)", result.stderr), [])
        commands = re.findall(r"kubectl rollout [^`\n]*", result.stderr)
        if not commands:
            expect_warning(result, "#pods-keep-the-bad-value")
            pods = re.findall(r"after the undo, restart ([^;]*);", result.stderr)
            self.kubectl("delete", *", ".join(pods).split(", "))
        for command in dict.fromkeys(commands):
            self.run("bash", "-c", command)

    def follow_hint(self, result: Result) -> Result:
        """Runs the undo that a refused one has offered."""
        expect_code(result, 4)
        command = re.search(r"^hint:.*?(remex kube undo [^`\n]*)", result.stderr, re.MULTILINE)
        if not command:
            raise Failure(f"the refusal offers no other undo: {result.stderr}")
        options = "" if "--yes" in command[1] else " --yes"
        return self.run("bash", "-c", command[1] + options)

    def wait(self, what: str, probe: Callable[[], T | None], seconds: float = WAIT_SECONDS_MAX) -> T:
        return wait_for(what, probe, seconds, POLL_SECONDS)

    def wait_until_gone(self, app: str) -> None:
        self.wait(f"the end of the pods of {app}", lambda: not self.list_pods(app))

    def wait_for_pages(self, app: str, *pages: str, seconds: float = WAIT_SECONDS_MAX) -> None:
        """Waits until the pods of an application serve these pages, in the order of their names."""

        def is_served() -> bool:
            self._check_pages(app, pages)
            return True

        self.wait(f"the pages {pages} of {app}", is_served, seconds)

    def expect_pages(self, app: str, *pages: str) -> None:
        self.expect_applications({app: pages})

    def expect_applications(self, expected: dict[str, tuple[str, ...]]) -> None:
        """Checks that applications serve their pages within the promised time, and keep serving them."""
        deadline = time.monotonic() + HEALING_SECONDS_MAX
        for app, pages in expected.items():
            self.wait_for_pages(app, *pages, seconds=round(deadline - time.monotonic()))
        time.sleep(STABLE_SECONDS)
        for app, pages in expected.items():
            self._check_pages(app, pages)

    def fetch_from_service(self, name: str) -> str:
        service = self.api.get(f"/api/v1/namespaces/{self.namespace}/services/{name}")
        return fetch(service["spec"]["clusterIP"])

    def expect_permission(self, read_token: Callable[[], str]) -> None:
        """Checks that the API server lets the holder of a token list the nodes."""

        def list_nodes() -> bool:
            headers = {"Authorization": f"Bearer {read_token()}"}
            authority = "/etc/kubernetes/pki/ca.crt"
            url = "https://198.18.0.1/api/v1/nodes"
            expect(requests.get(url, headers=headers, verify=authority, timeout=5).status_code, 200)
            return True

        self.wait("the permission to list nodes", list_nodes, HEALING_SECONDS_MAX)

    def create_volumes(self, count: int) -> None:
        """Creates empty volumes, whose storage class has the name `id`."""
        for number in range(count):
            spec = {
                "capacity": {"storage": "1Mi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": self.id,
                "hostPath": {"path": f"{self.folder}/volume-{number}", "type": "DirectoryOrCreate"},
            }
            name = f"{self.id}-{number}"
            self.api.call("POST", "/api/v1/persistentvolumes", describe("PersistentVolume", name, spec=spec))
            self.remove_later(f"persistentvolume/{name}")

    def write_data(self, pod: str, page: str) -> None:
        self.kubectl("exec", pod, "--", "sh", "-c", f"echo -n {page} > /data/PAGE")

    def _check_pages(self, app: str, pages: tuple[str, ...]) -> None:
        # A pod that the kubelet has killed stays listed beside its replacement.
        pods = [pod for pod in self.list_pods(app) if pod["status"]["phase"] != "Failed"]
        states = [describe_state(pod) for pod in pods]
        expect(states, ["ready"] * len(pages))
        expect(tuple(fetch(f"{pod['status']['podIP']}:{PORT}") for pod in pods), pages)
        answer = self.fetch_from_service(app)
        if answer not in pages:
            raise Failure(f"the Service {app} responds with {answer!r}")

    def _write_log(self, text: str) -> None:
        with self._log.open("a") as log:
            log.write(f"{time.strftime('%T')} {text.rstrip()}\n")


def fetch(address: str) -> str:
    return requests.get(f"http://{address}", timeout=5).text


def describe_state(pod: Any) -> str:
    if "deletionTimestamp" in pod["metadata"]:
        return "terminating"
    return "ready" if has_condition_ready(pod) else f"{pod['status']['phase']}, not ready"


def expect_code(result: Result, code: int) -> None:
    if result.returncode != code:
        output = f"{result.stdout[-1000:]}{result.stderr[-1500:]}"
        raise Failure(f"{shlex.join(map(str, result.args))} has the exit code {result.returncode}:\n{output}")


def expect_warning(result: Result, *parts: str) -> None:
    """Checks that one line of the standard error has all these parts."""
    if not any(all(part in line for part in parts) for line in result.stderr.splitlines()):
        raise Failure(f"{result.stderr}\nno warning has {parts}")


def expect_line(result: Result, pattern: str) -> None:
    if not re.search(f"^{pattern}", result.stdout + result.stderr, re.MULTILINE):
        raise Failure(f"{result.stdout}{result.stderr}\nno line begins with {pattern!r}")
