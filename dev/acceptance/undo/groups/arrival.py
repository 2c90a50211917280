"""The object is right again, but its pods keep the bad value. The advice must get them restarted."""

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import INCOMPLETE, Case, expect_warning
from dev.acceptance.undo.objects import SHOW_FILE, Object, application, config_map, describe, serve_text
from dev.acceptance.undo.setups import start_web


def case_immutable_config_map(case: Case) -> None:
    spec = objects.serve_volume("ln -s /data/PAGE /tmp/index.html", configMap={"name": "web"})
    undo_value(case, spec, config_map("web", "good"), config_map("web", "bad", immutable=True))


def case_immutable_secret(case: Case) -> None:
    spec = objects.serve_volume("ln -s /data/PAGE /tmp/index.html", secret={"secretName": "web"})
    undo_value(case, spec, objects.secret("web", "good"), objects.secret("web", "bad", immutable=True))


def case_replaced_immutable(case: Case) -> None:
    """The only way to change an immutable ConfigMap is to delete it and create it again."""
    spec = objects.serve_volume(SHOW_FILE, configMap={"name": "web"})
    case.apply(config_map("web", "good", immutable=True), *application("web", spec))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "configmap/web")
    case.apply(config_map("web", "bad", immutable=True))
    restart_without_cache(case, "bad")
    expect_warning(case.undo(good, "configmap/web"), "is immutable", "pod/web-")
    restart_without_cache(case, "good")
    case.expect_pages("web", "good")


def case_variable(case: Case) -> None:
    undo_value(case, objects.serve_config_map("web"), config_map("web", "good"), config_map("web", "bad"))


def case_sub_path(case: Case) -> None:
    spec = objects.serve_volume("true", configMap={"name": "web"})
    spec["containers"][0]["volumeMounts"][0] |= {"mountPath": "/tmp/index.html", "subPath": "PAGE"}
    undo_value(case, spec, config_map("web", "good"), config_map("web", "bad"))


def case_replica_set_template(case: Case) -> None:
    undo_template(case, "ReplicaSet")


def case_replication_template(case: Case) -> None:
    undo_template(case, "ReplicationController")


def case_daemon_set_on_delete(case: Case) -> None:
    undo_template(case, "DaemonSet", updateStrategy={"type": "OnDelete"})


def case_stateful_set_on_delete(case: Case) -> None:
    undo_template(case, "StatefulSet", updateStrategy={"type": "OnDelete"})


def case_paused_deployment(case: Case) -> None:
    """The earlier Deployment is paused, so it does not roll its pods back."""
    start_web(case)
    case.kubectl("rollout", "pause", "deployment/web")
    good = case.read_revision()
    case.kubectl("set", "env", "deployment/web", "PAGE=bad")
    case.kubectl("rollout", "resume", "deployment/web")
    case.wait_for_pages("web", "bad")
    result = case.attempt_undo("deployment/web", f"--to={good}", "--wait=10s")
    expect_warning(result, "deployment/web does not replace its Pods")
    case.kubectl("rollout", "resume", "deployment/web")
    case.expect_pages("web", "good")


def case_bound_since(case: Case) -> None:
    """At the good moment, the pod had no node and its claim no volume. Both fields are immutable."""
    spec = objects.serve_volume(objects.SHOW_DATA, persistentVolumeClaim={"claimName": "web"})
    claim = describe("PersistentVolumeClaim", "web", spec=objects.claim_spec(case.id))
    case.apply(claim, objects.pod("web", spec), objects.service("web"))
    good = case.read_revision()
    case.create_volumes(2)
    case.wait_for_pages("web", "")
    case.write_data("web", "good")
    case.kubectl("delete", "service/web")
    case.undo(good, code=INCOMPLETE)
    case.expect_pages("web", "good")


def case_service_type(case: Case) -> None:
    """The Service has lost its address, which an update through the API server could not bring back."""
    good = start_web(case)
    address = case.get("service/web")["spec"]["clusterIP"]
    case.patch("service/web", {"spec": {"type": "ExternalName", "externalName": "elsewhere.invalid"}})
    case.undo(good, "service/web")
    case.expect_pages("web", "good")
    expect(case.get(f"ipaddress/{address}")["spec"]["parentRef"]["name"], "web")


def undo_value(case: Case, spec: Object, good_source: Object, bad_source: Object) -> None:
    case.apply(good_source, *application("web", spec))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.apply(bad_source)
    restart_without_cache(case, "bad")
    result = case.undo(good)
    if bad_source.get("immutable"):
        expect_warning(result, "is immutable", "pod/web-")
        restart_without_cache(case, "good")
    else:
        case.follow_advice(result)
    case.expect_pages("web", "good")


def restart_without_cache(case: Case, page: str) -> None:
    """The kubelet keeps an immutable value as long as one of its pods uses it."""
    case.kubectl("scale", "deployment/web", "--replicas=0")
    case.wait_until_gone("web")
    case.kubectl("scale", "deployment/web", "--replicas=1")
    case.wait_for_pages("web", page)


def undo_template(case: Case, kind: str, **fields: object) -> None:
    """The controller uses a changed template only for new pods."""
    case.apply(*application("web", serve_text("good"), kind, **fields))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.apply(*application("web", serve_text("bad"), kind, **fields))
    case.kubectl("delete", "pods", "--all")
    case.wait_for_pages("web", "bad")
    case.follow_advice(case.attempt_undo(f"--to={good}", "--wait=10s"))
    case.expect_pages("web", "good")
