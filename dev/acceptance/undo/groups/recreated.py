"""Kubernetes has created a deleted object again. That must not block an undo, nor lose the user's fields."""

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import INCOMPLETE, Case, expect_warning
from dev.acceptance.undo.objects import application, config_map, serve_config_map
from dev.acceptance.undo.setups import start_database, start_web

SHOW_TOKEN_STATE = "if [ -e /var/run/secrets ]; then echo -n token; else echo -n none; fi > /tmp/index.html"


def case_delete_all(case: Case) -> None:
    """This is the only case that uses the namespace `default`."""
    case.namespace = "default"
    case.kubectl("annotate", "--overwrite", "service/kubernetes", f"example.com/owner={case.id}")
    try:
        good = start_web(case)
        case.kubectl("delete", "all", "--all")
        case.wait("the Service of the API server", lambda: case.list_objects("services"))
        case.undo(good)
        case.expect_pages("web", "good")
        expect(case.get("service/kubernetes")["metadata"].get("annotations"), {"example.com/owner": case.id})
        case.run("kubectl", "--server=https://198.18.0.1", "get", "nodes")
    finally:
        case.kubectl("delete", "deployment/web", "service/web", "--ignore-not-found")


def case_default_account(case: Case) -> None:
    case.patch("serviceaccount/default", {"automountServiceAccountToken": False})
    case.apply(*application("web", objects.serve(SHOW_TOKEN_STATE)))
    case.wait_for_pages("web", "none")
    good = case.read_revision()
    case.kubectl("delete", "deployments,serviceaccounts", "--all")
    case.wait_until_gone("web")
    case.wait("a new account", lambda: case.list_objects("serviceaccounts"))
    case.undo(good)
    case.expect_pages("web", "none")
    case.kubectl("delete", "pods", "--all")
    case.expect_pages("web", "none")


def case_root_certificate(case: Case) -> None:
    case.apply(config_map("web", "good"), *application("web", serve_config_map("web")))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("delete", "configmaps,pods", "--all")
    case.wait("a new certificate", lambda: case.list_objects("configmaps"))
    case.undo(good, "configmaps")
    case.expect_pages("web", "good")


def case_new_namespace(case: Case) -> None:
    """In the first panic, someone has created an empty namespace with the same name."""
    good = start_web(case)
    case.delete_namespace()
    case.create_namespace()
    result = case.attempt_undo(f"--to={good}")
    if result.returncode != 0:
        case.follow_hint(result)
    case.expect_pages("web", "good")


def case_new_dependents(case: Case) -> None:
    """Controllers have replaced their objects, some of them under the same name."""
    start_web(case)
    good = start_database(case)
    case.kubectl("delete", "replicasets,controllerrevisions,endpoints,endpointslices,pods", "--all")
    case.wait_for_pages("db", "zero", "one")
    case.kubectl("delete", "service/web")
    case.undo(good)
    case.expect_applications({"web": ("good",), "db": ("zero", "one")})
    case.undo(good, "all")
    case.expect_applications({"web": ("good",), "db": ("zero", "one")})


def case_new_claim(case: Case) -> None:
    """The StatefulSet has replaced a deleted claim, so its pod now runs on an empty volume."""
    good = start_database(case)
    case.kubectl("delete", "pvc/data-db-1", "pod/db-1", "service/db")
    case.wait("a new pod", lambda: len(case.list_objects("pods", fieldSelector="status.phase=Running")) == 2)
    result = case.attempt_undo(f"--to={good}")
    expect_warning(result, "data-db-1")
    expect(result.returncode, INCOMPLETE)
    case.wait("the Service", lambda: case.fetch_from_service("db") == "zero")
