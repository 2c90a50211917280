"""What several cases start from. A returned revision is one at which the application works."""

import time

from dev.acceptance.undo import objects
from dev.acceptance.undo.case import Case, Result, describe_state
from dev.acceptance.undo.objects import application, serve_text, widget

# This is long enough for an undo to begin while the pods are terminating.
GRACE_SECONDS = 20


def start_web(case: Case) -> int:
    case.apply(*application("web", serve_text("good")))
    case.wait_for_pages("web", "good")
    return case.read_revision()


def define_widgets(case: Case) -> str:
    """Creates a CRD with the version v1beta1 and one widget, and returns their group."""
    group = f"{case.id}.example.com"
    case.remove_later(f"crd/widgets.{group}")
    case.remove_keys_later(f"/registry/{group}/")
    case.apply(objects.definition(group, "v1beta1"))
    path = f"/apis/{group}/v1beta1/namespaces/{case.namespace}/widgets"
    case.wait("a widget", lambda: case.api.call("POST", path, widget(f"{group}/v1beta1", "one")))
    return group


def start_database(case: Case, grace_seconds: int = 1, **retention: str) -> int:
    """Starts two pods with the data `zero` and `one`. A new claim would get one of two empty volumes."""
    case.create_volumes(4)
    case.apply(*objects.database(case.id, grace_seconds, **retention))
    case.wait_for_pages("db", "", "")
    case.write_data("db-0", "zero")
    case.write_data("db-1", "one")
    return case.read_revision()


def install_release(case: Case) -> int:
    """Installs the release `shop`. Its application `token` serves a token that may list the nodes."""
    page = "{{ .Values.page }}"
    web = application("web", objects.serve_config_map("web"))
    # As in many charts, a new value starts a rollout.
    web[0]["spec"]["template"]["metadata"]["annotations"] = {"page": page}
    token = application("token", {**objects.serve(objects.SHOW_TOKEN), "serviceAccountName": "web"})
    parts = [objects.config_map("web", page), *web, *token]
    parts += objects.permit_listing_nodes(case.id, case.namespace)
    chart = case.folder / "chart"
    objects.write_chart(chart, parts)
    case.remove_later(f"clusterrole/{case.id}", f"clusterrolebinding/{case.id}")
    case.helm("install", "shop", chart, "--set=page=good")
    case.wait_for_pages("web", "good")
    case.expect_permission(lambda: case.fetch_from_service("token"))
    return case.read_revision()


def undo_while_terminating(case: Case, good: int, *selection: str) -> Result:
    """Returns once the kubelet has killed the deleted pods, because they serve their pages until then."""
    case.wait(
        "terminating pods", lambda: set(map(describe_state, case.list_objects("pods"))) == {"terminating"}
    )
    killed = time.monotonic() + GRACE_SECONDS
    # In this time, the controllers try to replace the pods.
    time.sleep(3)
    result = case.undo(good, *selection)
    time.sleep(max(0, killed + 3 - time.monotonic()))
    return result
