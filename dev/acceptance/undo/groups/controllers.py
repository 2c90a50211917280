"""A controller or the kubelet remembers the mistake, or does not know that its work was finished."""

import time
from pathlib import Path

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import Case, Result, expect_code, expect_line, expect_warning
from dev.acceptance.undo.objects import Object, application, describe, serve_text, with_grace
from dev.acceptance.undo.setups import GRACE_SECONDS, start_web, undo_while_terminating

KINDS = ["Deployment", "ReplicaSet", "ReplicationController", "DaemonSet", "StatefulSet"]
# A controller that repeats a run starts its pod within this time.
REPETITION_SECONDS = 10
# A controller waits this long for the pods that it has tried to create.
EXPECTATION_SECONDS = 300


def case_cron_job(case: Case) -> None:
    """The CronJob has run once between the good moment and its deletion."""
    good = delete_cron_job_after_run(case)
    expect_no_silent_repetition(case, case.undo(good))


def case_cron_job_alone(case: Case) -> None:
    good = delete_cron_job_after_run(case)
    expect_no_silent_repetition(case, case.undo(good, "cronjob/report"))


def case_terminating_namespace(case: Case) -> None:
    """While the pods stop, their controllers try in vain to replace them."""
    good = start_each_kind(case, grace_seconds=GRACE_SECONDS)
    case.kubectl("delete", "namespace", case.namespace, "--wait=false")
    wake_controllers(case, undo_while_terminating(case, good, "--wait=0s"))
    expect_each_kind(case)


def case_terminating_replicas(case: Case) -> None:
    """The controller of the ReplicaSet waits for as many new pods as it has tried to create."""
    case.apply(*application("web", with_grace(serve_text("good"), GRACE_SECONDS), replicas=3))
    case.wait_for_pages("web", "good", "good", "good")
    good = case.read_revision()
    case.kubectl("delete", "namespace", case.namespace, "--wait=false")
    case.follow_advice(undo_while_terminating(case, good, "--wait=0s"))
    case.expect_pages("web", "good", "good", "good")


def case_stuck_namespace(case: Case) -> None:
    """A finalizer of a pod holds the namespace, so the workloads still exist, but the other pods are gone."""
    holder = objects.pod("holder", {**serve_text(""), "schedulerName": "none"})
    holder["metadata"]["finalizers"] = ["example.com/hold"]
    case.apply(holder)
    good = start_each_kind(case)
    try:
        case.kubectl("delete", "namespace", case.namespace, "--wait=false")
        case.wait("the end of the pods", lambda: len(case.list_objects("pods")) == 1)
        wake_controllers(case, case.undo(good, "--wait=0s"))
        expect_each_kind(case)
    finally:
        case.patch("pod/holder", {"metadata": {"finalizers": None}})


def case_deleted_namespace(case: Case) -> None:
    good = start_each_kind(case)
    case.delete_namespace()
    result = case.undo(good)
    for kind in KINDS:
        expect_line(result, rf"ready +{kind.lower()}/{kind.lower()}")
    expect_each_kind(case)


def case_terminating_job(case: Case) -> None:
    """The Job is still running when its namespace is deleted."""
    template = {
        "metadata": {"labels": {"app": "work"}},
        "spec": with_grace(serve_text("good"), GRACE_SECONDS),
    }
    template["spec"]["restartPolicy"] = "Never"
    case.apply(describe("Job", "work", spec={"template": template}), objects.service("work"))
    case.wait_for_pages("work", "good")
    good = case.read_revision()
    case.kubectl("delete", "namespace", case.namespace, "--wait=false")
    wake_controllers(case, undo_while_terminating(case, good, "--wait=0s"))
    case.wait("a running pod", lambda: case.fetch_from_service("work") == "good", 60)


def case_deleted_pod(case: Case) -> None:
    """The kubelet does not start a pod again whose UID it has just stopped."""
    case.apply(objects.pod("web", serve_text("good")), objects.service("web"))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "pod/web")
    case.undo(good, "pod/web")
    case.expect_pages("web", "good")


def case_terminating_pod(case: Case) -> None:
    """The kubelet never cancels the termination of a pod."""
    case.apply(objects.pod("web", with_grace(serve_text("good"), GRACE_SECONDS)), objects.service("web"))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "pod/web", "--wait=false")
    undo_while_terminating(case, good, "pod/web")
    case.expect_pages("web", "good")


def case_bad_rollouts(case: Case) -> None:
    """The new pods never start. A StatefulSet then waits for its broken pod, even after a rollback."""
    kinds = ["Deployment", "DaemonSet", "StatefulSet"]
    names = [kind.lower() for kind in kinds]
    for kind in kinds:
        case.apply(*application(kind.lower(), serve_text("good"), kind))
    for name in names:
        case.wait_for_pages(name, "good")
    good = case.read_revision()
    case.kubectl("set", "image", *(f"{name}/{name}" for name in names), "main=images.invalid/missing:1")
    query = {"fieldSelector": "status.phase=Pending"}
    case.wait("the broken pods", lambda: len(case.list_objects("pods", **query)) == len(kinds))
    result = case.attempt_undo(f"--to={good}", "--wait=30s")
    if result.returncode != 0:
        case.follow_advice(result)
    for name in names:
        case.expect_pages(name, "good")


def case_scaled_to_zero(case: Case) -> None:
    good = start_each_kind(case)
    case.kubectl("scale", "deployments,statefulsets,replicationcontrollers", "--all", "--replicas=0")
    case.kubectl("scale", "replicaset/replicaset", "--replicas=0")
    case.patch("daemonset/daemonset", {"spec": {"template": {"spec": {"nodeSelector": {"no": "node"}}}}})
    case.wait("the end of the pods", lambda: not case.list_objects("pods"))
    case.undo(good)
    expect_each_kind(case)


def case_finished_job(case: Case) -> None:
    case.apply(describe("Job", "report", spec={"template": {"spec": record_run(case)}}))
    case.kubectl("wait", "job/report", "--for=condition=Complete", "--timeout=2m")
    good = case.read_revision()
    case.delete_namespace()
    case.undo(good)
    time.sleep(REPETITION_SECONDS)
    expect(list_runs(case), ["report"])


def case_job_finished_since(case: Case) -> None:
    case.apply(describe("Job", "report", spec={"template": {"spec": record_run(case, held=True)}}))
    good = finish_run(case)
    case.kubectl("wait", "job/report", "--for=condition=Complete", "--timeout=2m")
    case.delete_namespace()
    expect_no_silent_repetition(case, case.undo(good))


def case_expired_job(case: Case) -> None:
    """Kubernetes itself has deleted the finished Job, which has nothing to do with the mistake."""
    spec = {"template": {"spec": record_run(case, held=True)}, "ttlSecondsAfterFinished": 0}
    case.apply(describe("Job", "report", spec=spec), objects.config_map("web", "good"))
    good = finish_run(case)
    case.wait("the end of the Job", lambda: not case.list_objects("pods"))
    case.kubectl("delete", "configmap/web")
    expect_no_silent_repetition(case, case.undo(good))


def case_pod_finished_since(case: Case) -> None:
    case.apply(objects.pod("report", record_run(case, held=True)))
    good = finish_run(case)
    case.kubectl("wait", "pod/report", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=2m")
    case.kubectl("delete", "pod/report")
    time.sleep(REPETITION_SECONDS)
    expect_no_silent_repetition(case, case.undo(good))


def case_not_ready(case: Case) -> None:
    """One workload needs a folder of the node, which no undo can bring back."""
    folder = case.folder / "needed"
    folder.mkdir()
    spec = objects.serve_volume(objects.SHOW_DATA, hostPath={"path": str(folder), "type": "Directory"})
    case.apply(*application("cart", spec))
    case.wait_for_pages("cart", "")
    good = start_web(case)
    case.delete_namespace()
    folder.rename(case.folder / "lost")
    result = case.attempt_undo(f"--to={good}", "--wait=40s")
    expect_line(result, "ready +deployment/web")
    expect_line(result, r"not ready +deployment/cart: \S")
    expect_code(result, 8)
    case.expect_pages("web", "good")


def wake_controllers(case: Case, result: Result) -> None:
    """Follows the guide. Its faster way, a restart of the controllers, would disturb the other cases."""
    expect_warning(result, "start late", "#pods-do-not-start")
    time.sleep(EXPECTATION_SECONDS)
    case.kubectl("annotate", "deploy,sts,ds,rs,rc,jobs", "--all", "--overwrite", f"woken={time.time()}")


def start_each_kind(case: Case, grace_seconds: int = 1) -> int:
    spec = with_grace(serve_text("good"), grace_seconds)
    case.apply(*(part for kind in KINDS for part in application(kind.lower(), spec, kind)))
    for kind in KINDS:
        case.wait_for_pages(kind.lower(), "good")
    return case.read_revision()


def expect_each_kind(case: Case) -> None:
    case.expect_applications({kind.lower(): ("good",) for kind in KINDS})


def record_run(case: Case, held: bool = False) -> Object:
    """Returns a pod that appends the name of its Job to a file. If it is held, it ends with `finish_run`."""
    script = 'echo "${JOB:-report}" >> /data/runs'
    if held:
        script += "; until [ -e /data/finish ]; do sleep 1; done"
    spec = objects.serve_volume("", hostPath={"path": str(case.folder)})
    job = {"fieldRef": {"fieldPath": "metadata.labels['job-name']"}}
    spec["containers"][0] |= {"command": ["sh", "-c", script], "env": [{"name": "JOB", "valueFrom": job}]}
    return {**spec, "restartPolicy": "Never"}


def list_runs(case: Case) -> list[str]:
    return Path(case.folder, "runs").read_text().split()


def finish_run(case: Case) -> int:
    """Returns a revision at which the pod was running."""
    case.wait("the run", lambda: case.list_objects("pods", fieldSelector="status.phase=Running"))
    running = case.read_revision()
    (case.folder / "finish").touch()
    return running


def delete_cron_job_after_run(case: Case) -> int:
    job = {"spec": {"template": {"spec": record_run(case)}}}
    case.apply(describe("CronJob", "report", spec={"schedule": "* * * * *", "jobTemplate": job}))
    good = case.read_revision()
    case.wait("a run", lambda: case.list_objects("pods", fieldSelector="status.phase=Succeeded"))
    case.kubectl("wait", "jobs", "--all", "--for=condition=Complete", "--timeout=2m")
    case.kubectl("delete", "cronjob/report")
    case.wait("the end of the pod", lambda: not case.list_objects("pods"))
    return good


def expect_no_silent_repetition(case: Case, result: Result) -> None:
    time.sleep(REPETITION_SECONDS)
    runs = list_runs(case)
    if len(runs) != len(set(runs)):
        expect_warning(result, "report", "again")
