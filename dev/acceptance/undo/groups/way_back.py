"""An undo deletes as the API server would, keeps data that is not selected, and can be reversed."""

import re

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import INCOMPLETE, Case, expect_warning
from dev.acceptance.undo.objects import config_map, serve_text
from dev.acceptance.undo.setups import define_widgets, start_database, start_web


def case_reversed_undo(case: Case) -> None:
    good = start_web(case)
    case.kubectl("delete", "deployment/web", "service/web")
    case.wait_until_gone("web")
    result = case.undo(good)
    case.apply(config_map("newer", ""))
    for is_back in [False, True]:
        (row,) = re.findall(r"to undo this: remex kube undo (\d+)", result.stderr)
        result = case.run("remex", "kube", "undo", row, "--yes")
        expect(case.exists("deployment/web"), is_back)
    case.expect_pages("web", "good")
    expect(case.exists("configmap/newer"), True)


def case_newer_database(case: Case) -> None:
    """The garbage collector would delete the claims with their StatefulSet."""
    before = case.read_revision()
    start_database(case, whenDeleted="Delete")
    expect_warning(case.undo(before, "--except=services", code=4), "statefulset/db", "left out")
    case.expect_pages("db", "zero", "one")


def case_claim_in_use(case: Case) -> None:
    before = case.read_revision()
    start_database(case)
    expect_warning(case.undo(before, "pvc/data-db-0", "--wait=5s", code=INCOMPLETE), "finalizers")
    case.expect_pages("db", "zero", "one")
    case.kubectl("delete", "statefulset/db")
    case.wait("the end of the claim", lambda: not case.exists("pvc/data-db-0"))


def case_named_containers(case: Case) -> None:
    """Kubernetes completes the deletions that the undo has requested."""
    case.delete_namespace()
    before = case.read_revision()
    case.create_namespace()
    names = [f"crd/widgets.{define_widgets(case)}", f"namespace/{case.namespace}"]
    case.apply(objects.pod("web", serve_text("good")), objects.service("web"))
    case.wait_for_pages("web", "good")
    case.remex("kube", "undo", *names, f"--to={before}", "--wait=3m", "--yes")
    expect([name for name in names if case.exists(name)], [])
