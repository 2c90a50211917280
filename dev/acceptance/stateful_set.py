"""The StatefulSet `remex` in one namespace. Without a kubelet, this class sets the status of its pods."""

import json
from functools import partial
from typing import Any

from dev.acceptance import tools
from dev.acceptance.control_plane import ControlPlane
from dev.acceptance.processes import Failure, expect, run, wait_for


class StatefulSet:
    def __init__(self, api: ControlPlane, namespace: str) -> None:
        """Creates the namespace, which admits only pods of the strictest Pod Security Standard."""
        self._api = api
        self._namespace = namespace
        self._pods = f"/api/v1/namespaces/{namespace}/pods"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        wait_for(
            "a service account", lambda: api.get(f"/api/v1/namespaces/{namespace}/serviceaccounts/default")
        )

    def helm(self, *arguments: str) -> str:
        return run(tools.HELM, "--kubeconfig=kubeconfig", f"--namespace={self._namespace}", *arguments)

    def kubectl(self, *arguments: str) -> str:
        return self._api.kubectl(f"--namespace={self._namespace}", *arguments)

    def read(self) -> Any:
        return self._api.get(f"/apis/apps/v1/namespaces/{self._namespace}/statefulsets/remex")

    def list_pods(self) -> dict[int, str]:
        """Returns the id of each pod by its number. A replaced pod has a new id."""
        found = [pod["metadata"] for pod in self._api.get(self._pods)["items"]]
        return {int(pod["name"].rpartition("-")[2]): pod["uid"] for pod in found}

    def wait_for_pods(self, count: int) -> None:
        wait_for(f"{count} pods", lambda: sorted(self.list_pods()) == list(range(count)))

    def start(self) -> None:
        """Waits until all pods exist while none is ready, and then makes them ready."""
        count = self.read()["spec"]["replicas"]
        self.wait_for_pods(count)
        for number in range(count):
            self.set_ready(number, True)
        self.wait_for_ready(count)

    def wait_for_ready(self, count: int) -> None:
        wait_for(f"{count} ready pods", lambda: self.read()["status"].get("readyReplicas", 0) == count)

    def set_ready(self, number: int, is_ready: bool) -> None:
        # An early time, so that minReadySeconds has passed.
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}
        patch = json.dumps({"status": {"phase": "Running", "conditions": [ready]}})
        self.kubectl("patch", "pod", f"remex-{number}", "--subresource=status", f"--patch={patch}")

    def fail(self, number: int) -> None:
        """Makes one of three ready pods unready."""
        self.set_ready(number, False)
        self.wait_for_ready(2)

    def set_image(self, tag: str) -> None:
        self.kubectl("set", "image", "statefulset/remex", f"remex=remex:{tag}")

    def wait_for_replacement(self, number: int, old: dict[int, str]) -> None:
        wait_for(f"a new remex-{number}", lambda: self.list_pods().get(number, old[number]) != old[number])

    def finish_update(self, old: dict[int, str], numbers: list[int]) -> None:
        for number in numbers:
            self.wait_for_replacement(number, old)
            # A controller whose cache lags creates the old pod once more, and deletes it again.
            wait_for(f"the update of remex-{number}", partial(self._is_updated, number))
            self.set_ready(number, True)
        self.kubectl("rollout", "status", "statefulset/remex")

    def _is_updated(self, number: int) -> bool:
        labels = self._api.get(f"{self._pods}/remex-{number}")["metadata"]["labels"]
        return bool(labels["controller-revision-hash"] == self.read()["status"]["updateRevision"])

    def expect_refusal(self, number: int, reason: str, old: dict[int, str]) -> None:
        """Waits until the controller fails to delete a pod, and checks that all pods still exist."""

        def is_refused() -> bool:
            events = self._api.get(f"/api/v1/namespaces/{self._namespace}/events")["items"]
            messages = [event["message"] for event in events if event["reason"] == "FailedDelete"]
            return any(f"remex-{number}" in message and reason in message for message in messages)

        wait_for("a refused deletion", lambda: is_refused() or self.list_pods() != old)
        expect(self.list_pods(), old)
        # In some clusters, the controller has the user name of an administrator.
        expect(self._api.status_of("DELETE", f"{self._pods}/remex-{number}?dryRun=All"), 422)

    def expect_error(self, part: str, *arguments: str) -> None:
        """Checks that a command of Helm fails with this text."""
        try:
            self.helm(*arguments)
        except Failure as error:
            if part not in str(error).partition(" failed: ")[2]:
                raise
        else:
            raise Failure(f"helm {' '.join(arguments)} succeeded")
