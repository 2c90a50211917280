"""An undo takes back one mistake, and keeps the unrelated changes of the same time."""

from dev.acceptance.processes import expect
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import INCOMPLETE, Case, expect_warning
from dev.acceptance.undo.objects import application, config_map, serve_config_map, serve_text
from dev.acceptance.undo.setups import install_release, start_database, start_web


def case_label(case: Case) -> None:
    good = delete_two_applications(case)
    case.undo(good, "-l", "app=web")
    case.expect_pages("web", "good")
    expect(list_names(case), ["configmap/newer", "configmap/web", "deployment.apps/web", "service/web"])


def case_several_kinds(case: Case) -> None:
    good = delete_two_applications(case)
    case.undo(good, "deploy,svc")
    case.expect_applications({"web": ("good",), "cart": ("good",)})
    expect(case.exists("configmap/newer"), True)


def case_kind_all(case: Case) -> None:
    good = delete_two_applications(case)
    case.undo(good, "all")
    case.expect_applications({"web": ("good",), "cart": ("good",)})
    expect(case.exists("configmap/newer"), True)


def case_except(case: Case) -> None:
    good = delete_two_applications(case)
    case.undo(good, "--except", "deploy/cart", "--except", "cm/newer")
    case.expect_pages("web", "good")
    expect(case.list_pods("cart"), [])
    expect(case.exists("deployment/cart"), False)
    expect(case.exists("configmap/newer"), True)


def case_only_deleted(case: Case) -> None:
    case.apply(*application("cart", serve_text("earlier")))
    good = start_web(case)
    case.kubectl("delete", "deployment/web", "service/web")
    case.apply(config_map("newer", ""), *application("cart", serve_text("newer")))
    case.wait_for_pages("cart", "newer")
    case.undo(good, "--only-deleted")
    case.expect_applications({"web": ("good",), "cart": ("newer",)})
    expect(case.exists("configmap/newer"), True)


def case_upgraded_release(case: Case) -> None:
    good = install_release(case)
    case.helm("upgrade", "shop", case.folder / "chart", "--set=page=bad")
    case.apply(config_map("newer", ""))
    case.wait_for_pages("web", "bad")
    case.undo(good, "--release", "shop")
    case.expect_pages("web", "good")
    expect(case.exists("configmap/newer"), True)
    expect(case.helm("get", "values", "shop", "--output=json").strip(), '{"page":"good"}')
    case.helm("upgrade", "shop", case.folder / "chart", "--set=page=next")
    case.wait_for_pages("web", "next")


def case_deleted_release(case: Case) -> None:
    good = install_release(case)
    case.helm("uninstall", "shop")
    case.apply(config_map("newer", ""))
    case.wait_until_gone("web")
    case.undo(good, "--release", "shop")
    case.expect_pages("web", "good")
    case.expect_permission(lambda: case.fetch_from_service("token"))
    expect(case.exists("configmap/newer"), True)
    expect('"status":"deployed"' in case.helm("status", "shop", "--output=json"), True)


def case_revert_change(case: Case) -> None:
    """A later change of another field stays."""
    good = start_web(case)
    case.kubectl("set", "env", "deployment/web", "PAGE=bad")
    case.kubectl("scale", "deployment/web", "--replicas=2")
    case.wait_for_pages("web", "bad", "bad")
    revert(case, "deployment/web", good)
    case.expect_pages("web", "good", "good")


def case_revert_conflict(case: Case) -> None:
    """A later change of the same field is never overwritten."""
    good = start_web(case)
    case.kubectl("set", "env", "deployment/web", "PAGE=bad")
    case.kubectl("set", "env", "deployment/web", "PAGE=newer")
    mistake = case.find_change("deployment/web", good)
    expect(case.attempt("remex", "kube", "undo", str(mistake), "--yes").returncode, 4)
    case.expect_pages("web", "newer")


def case_revert_creation(case: Case) -> None:
    good = start_web(case)
    case.apply(*application("cart", serve_text("bad")))
    case.wait_for_pages("cart", "bad")
    revert(case, "deployment/cart", good)
    case.wait_until_gone("cart")
    case.expect_pages("web", "good")


def case_revert_deletion(case: Case) -> None:
    good = start_database(case, whenDeleted="Delete")
    case.kubectl("delete", "statefulset/db")
    case.apply(config_map("newer", ""))
    case.wait("the end of the claims", lambda: not case.list_objects("persistentvolumeclaims"))
    revert(case, "statefulset/db", good)
    case.expect_pages("db", "zero", "one")
    expect(case.exists("configmap/newer"), True)


def case_revert_namespace(case: Case) -> None:
    good = start_web(case)
    case.delete_namespace()
    revert(case, f"namespace/{case.namespace}", good)
    case.expect_pages("web", "good")


def case_manifests_of_namespace(case: Case) -> None:
    case.apply(objects.secret("web", "good"))
    spec = objects.serve(objects.SHOW_VARIABLE, envFrom=[{"secretRef": {"name": "web"}}])
    case.apply(*application("web", spec))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.delete_namespace()
    manifests = print_manifests(case, good)
    expect(case.exists(f"namespace/{case.namespace}"), False)
    case.run("kubectl", "apply", "--filename=-", stdin=manifests)
    case.expect_pages("web", "good")


def case_manifests_of_change(case: Case) -> None:
    """The mistake has added a field, which `kubectl apply` must remove."""
    case.apply(config_map("web", "good"), *application("web", serve_config_map("web")))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.kubectl("set", "env", "deployment/web", "PAGE=bad")
    case.wait_for_pages("web", "bad")
    case.run("kubectl", "apply", "--filename=-", stdin=print_manifests(case, good))
    case.expect_pages("web", "good")


def case_manifests_of_database(case: Case) -> None:
    """The claims get new UIDs, so their volumes must accept them."""
    good = start_database(case, whenDeleted="Delete")
    case.kubectl("delete", "statefulset/db")
    case.wait("the end of the claims", lambda: not case.list_objects("persistentvolumeclaims"))
    case.run("kubectl", "apply", "--filename=-", stdin=print_manifests(case, good, "sts/db"))
    case.expect_pages("db", "zero", "one")


def case_manifests_of_immutable(case: Case) -> None:
    """The API server refuses to change this ConfigMap, so the undo must say that."""
    case.apply(config_map("web", "good"), *application("web", serve_config_map("web")))
    case.wait_for_pages("web", "good")
    good = case.read_revision()
    case.apply(config_map("web", "bad", immutable=True))
    case.kubectl("delete", "deployment/web")
    result = case.undo(good, "--manifests", code=INCOMPLETE)
    expect_warning(result, "configmap/web", "immutable")
    case.kubectl("delete", "configmap/web")
    case.run("kubectl", "apply", "--filename=-", stdin=result.stdout)
    case.expect_pages("web", "good")


def case_manifests_of_release(case: Case) -> None:
    good = install_release(case)
    case.helm("uninstall", "shop")
    case.wait_until_gone("web")
    manifests = print_manifests(case, good, "--release=shop")
    # Helm 4 refuses to change the fields of another manager.
    case.run("kubectl", "apply", "--server-side", "--field-manager=helm", "--filename=-", stdin=manifests)
    case.expect_pages("web", "good")
    case.expect_permission(lambda: case.fetch_from_service("token"))
    case.helm("upgrade", "shop", case.folder / "chart", "--set=page=next")
    case.wait_for_pages("web", "next")


def case_snapshot_of_etcd(case: Case) -> None:
    start_web(case)
    snapshot = case.folder / "etcd.db"
    case.run("etcdctl", "snapshot", "save", snapshot)
    case.delete_namespace()
    case.run("remex", "kube", "undo", "--namespace", case.namespace, f"--from-backup={snapshot}", "--yes")
    case.expect_pages("web", "good")


def delete_two_applications(case: Case) -> int:
    for name in ["web", "cart"]:
        case.apply(config_map(name, "good"), *application(name, serve_config_map(name)))
    for name in ["web", "cart"]:
        case.wait_for_pages(name, "good")
    good = case.read_revision()
    case.kubectl("delete", "deployments,services,configmaps", "--selector=app")
    case.apply(config_map("newer", ""))
    case.wait("the end of the pods", lambda: not case.list_objects("pods"))
    return good


def list_names(case: Case) -> list[str]:
    return case.kubectl("get", "configmaps,deployments,services", "--selector=app", "--output=name").split()


def revert(case: Case, name: str, good: int) -> None:
    """Takes back the first change of an object after this revision."""
    case.remex("kube", "undo", str(case.find_change(name, good)), "--yes")


def print_manifests(case: Case, good: int, *selection: str) -> str:
    return case.remex("kube", "undo", *selection, "-n", case.namespace, f"--to={good}", "--manifests")
