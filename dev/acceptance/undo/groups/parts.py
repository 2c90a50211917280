"""The selection names only a part of what was deleted. The rest must come back too, or be named."""

from base64 import b64decode

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import Case, expect_warning
from dev.acceptance.undo.objects import application, config_map, describe, owned_by, serve_config_map
from dev.acceptance.undo.setups import (
    GRACE_SECONDS,
    define_widgets,
    install_release,
    start_database,
    start_web,
    undo_while_terminating,
)


def case_when_deleted(case: Case) -> None:
    good = start_database(case, whenDeleted="Delete")
    case.kubectl("delete", "statefulset/db")
    case.wait("the end of the claims", lambda: not case.list_objects("persistentvolumeclaims"))
    case.undo(good, "sts/db")
    case.expect_pages("db", "zero", "one")


def case_when_deleted_at_once(case: Case) -> None:
    """The undo comes while the pods and their claims are still terminating."""
    good = start_database(case, grace_seconds=GRACE_SECONDS, whenDeleted="Delete")
    case.kubectl("delete", "statefulset/db")
    undo_while_terminating(case, good, "sts/db")
    case.expect_pages("db", "zero", "one")


def case_when_scaled(case: Case) -> None:
    good = start_database(case, whenScaled="Delete")
    case.kubectl("scale", "statefulset/db", "--replicas=1")
    case.wait("the end of a claim", lambda: len(case.list_objects("persistentvolumeclaims")) == 1)
    case.undo(good, "sts/db")
    case.expect_pages("db", "zero", "one")


def case_deleted_claims(case: Case) -> None:
    """The claims have no owner, and were deleted by the same command."""
    good = start_database(case)
    case.kubectl("delete", "statefulsets,persistentvolumeclaims", "--all")
    case.undo(good, "sts/db")
    case.expect_pages("db", "zero", "one")


def case_deleted_volumes(case: Case) -> None:
    good = start_database(case)
    volumes = [f"pv/{it['spec']['volumeName']}" for it in case.list_objects("persistentvolumeclaims")]
    case.delete_namespace()
    case.kubectl("delete", *volumes)
    expect_warning(case.undo(good), "volume")
    case.expect_pages("db", "zero", "one")


def case_terminating_claim(case: Case) -> None:
    """A deleted claim stays as long as its pod runs, so the mistake shows only at the next restart."""
    good = start_database(case)
    case.kubectl("delete", "pvc/data-db-0", "--wait=false")
    case.undo(good, "pvc/data-db-0")
    case.kubectl("delete", "pod/db-0")
    case.expect_pages("db", "zero", "one")


def case_ephemeral_volume(case: Case) -> None:
    case.create_volumes(2)
    claim = {"volumeClaimTemplate": {"spec": objects.claim_spec(case.id)}}
    spec = objects.serve_volume(objects.SHOW_DATA, ephemeral=claim)
    case.apply(objects.pod("web", spec), objects.service("web"))
    case.wait_for_pages("web", "")
    case.write_data("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "pod/web")
    case.wait("the end of the claim", lambda: not case.list_objects("persistentvolumeclaims"))
    case.undo(good, "pod/web")
    case.expect_pages("web", "good")


def case_uninstalled_release(case: Case) -> None:
    """The undo selects the namespace, but the release also had a ClusterRole."""
    good = install_release(case)
    case.helm("uninstall", "shop")
    case.wait_until_gone("web")
    case.undo(good)
    case.expect_pages("web", "good")
    case.expect_permission(lambda: case.fetch_from_service("token"))
    case.helm("upgrade", "shop", case.folder / "chart", "--set=page=next")
    case.wait_for_pages("web", "next")


def case_needed_objects(case: Case) -> None:
    """The pods cannot start without a ConfigMap, a Secret and an account, which were deleted with them."""
    sources = [{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}]
    spec = {**objects.serve(objects.SHOW_VARIABLE, envFrom=sources), "serviceAccountName": "web"}
    case.apply(describe("ServiceAccount", "web"), config_map("web", "good"), objects.secret("web", "good"))
    case.apply(*application("web", spec))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "deployment/web", "configmap/web", "secret/web", "serviceaccount/web")
    case.wait_until_gone("web")
    case.undo(good, "deployment/web")
    case.expect_pages("web", "good")


def case_owning_resource(case: Case) -> None:
    """An operator has created the application for a custom resource, and is not running now."""
    group = define_widgets(case)
    owner = case.get(f"widgets.{group}/one")
    parts = [config_map("web", "good"), *application("web", serve_config_map("web"))]
    case.apply(*(owned_by(owner, part) for part in parts))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", f"widgets.{group}/one")
    case.wait_until_gone("web")
    case.undo(good, f"widgets.{group}/one")
    case.expect_pages("web", "good")


def case_manual_endpoints(case: Case) -> None:
    """Kubernetes deletes the Endpoints of a Service without a selector, but never creates them."""
    start_web(case)
    address = case.list_pods("web")[0]["status"]["podIP"]
    subset = {"addresses": [{"ip": address}], "ports": [{"port": objects.PORT}]}
    case.apply(objects.service("manual", selector=None), describe("Endpoints", "manual", subsets=[subset]))
    case.wait("the page", lambda: case.fetch_from_service("manual") == "good")
    good = case.read_revision()
    case.kubectl("delete", "service/manual")
    case.wait("the end of the Endpoints", lambda: not case.exists("endpoints/manual"))
    case.undo(good, "service/manual")
    case.wait("the page", lambda: case.fetch_from_service("manual") == "good", 30)


def case_account_token(case: Case) -> None:
    """An outside client has the token of a Secret, which Kubernetes deletes with its account."""
    case.remove_later(f"clusterrole/{case.id}", f"clusterrolebinding/{case.id}")
    secret = describe("Secret", "token", type="kubernetes.io/service-account-token")
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "web"}
    case.apply(*objects.permit_listing_nodes(case.id, case.namespace), secret)
    token = b64decode(case.wait("the token", lambda: case.get("secret/token").get("data"))["token"]).decode()
    good = case.read_revision()
    case.kubectl("delete", "serviceaccount/web")
    case.wait("the end of the Secret", lambda: not case.list_objects("secrets"))
    case.undo(good, "serviceaccount/web")
    case.expect_permission(lambda: token)


def case_orphaned_pods(case: Case) -> None:
    good = start_web(case)
    (earlier,) = case.list_pods("web")
    case.kubectl("delete", "deployment/web", "--cascade=orphan")
    case.undo(good, "deployment/web")
    case.expect_pages("web", "good")
    expect(case.list_pods("web")[0]["metadata"]["uid"], earlier["metadata"]["uid"])


def case_foreground_deletion(case: Case) -> None:
    case.apply(*application("web", objects.with_grace(objects.serve_text("good"), GRACE_SECONDS), replicas=2))
    case.wait_for_pages("web", "good", "good")
    good = case.read_revision()
    case.kubectl("delete", "deployment/web", "--cascade=foreground", "--wait=false")
    undo_while_terminating(case, good, "deployment/web")
    case.expect_pages("web", "good", "good")
