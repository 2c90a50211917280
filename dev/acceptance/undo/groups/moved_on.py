"""The cluster has changed since the good moment, so some earlier objects no longer fit into it."""

import json
import re

from dev.acceptance.nodes.single import ENCRYPTED_KIND, ENCRYPTION_CONFIG, describe_encryption
from dev.acceptance.processes import expect, wait_for
from dev.acceptance.undo import objects
from dev.acceptance.undo.case import INCOMPLETE, Case, expect_code, expect_warning
from dev.acceptance.undo.objects import application, describe, serve_text
from dev.acceptance.undo.setups import define_widgets, start_web


def case_dropped_version(case: Case) -> None:
    group = define_widgets(case)
    good = start_web(case)
    case.delete_namespace()
    move_to_v1(case, group)
    result = case.undo(good, code=INCOMPLETE)
    expect(list_sizes(case, group), [])
    expect_warning(result, "widget", "left out")
    case.expect_pages("web", "good")


def case_migrated_version(case: Case) -> None:
    """The widget still exists, and has been written again in the new version."""
    group = define_widgets(case)
    good = start_web(case)
    case.apply(objects.definition(group, "v1beta1", "v1"))
    rewrite_as_v1(case, group)
    move_to_v1(case, group)
    case.kubectl("delete", "deployment/web")
    result = case.undo(good, code=INCOMPLETE)
    expect(len(list_sizes(case, group)), 1)
    expect_warning(result, "widget", "left out")
    case.expect_pages("web", "good")


def case_unserved_version(case: Case) -> None:
    """The API server can still read a version that it no longer serves."""
    group = define_widgets(case)
    good = case.read_revision()
    case.kubectl("delete", f"widgets.{group}/one")
    definition = objects.definition(group, "v1beta1", "v1")
    definition["spec"]["versions"][0]["served"] = False
    case.apply(definition)
    case.undo(good)
    expect(list_sizes(case, group), [1])


def case_earlier_definition(case: Case) -> None:
    """The earlier CRD lacks the version in which a widget is stored today."""
    group = define_widgets(case)
    good = case.read_revision()
    case.apply(objects.definition(group, "v1beta1", "v1"))
    rewrite_as_v1(case, group)
    result = case.attempt("remex", "kube", "undo", f"crd/widgets.{group}", f"--to={good}", "--yes")
    versions = case.get(f"crd/widgets.{group}")["spec"]["versions"]
    expect(len(list_sizes(case, group, versions[-1]["name"])), 1)
    expect_warning(result, f"widgets.{group}")


def case_reinstalled_definition(case: Case) -> None:
    group = define_widgets(case)
    good = start_web(case)
    case.kubectl("delete", f"crd/widgets.{group}", "deployment/web")
    case.apply(objects.definition(group, "v1"))
    result = case.undo(good, code=INCOMPLETE)
    expect(list_sizes(case, group), [])
    expect_warning(result, "widget", "left out")
    case.expect_pages("web", "good")


def case_removed_api(case: Case) -> None:
    """Kubernetes 1.30 has stored this object, in a version that 1.34 no longer knows."""
    case.apply(*application("web", serve_text("good")))
    case.wait_for_pages("web", "good")
    key = f"/registry/resourceclaimtemplates/{case.namespace}/gpu"
    case.remove_keys_later(key)
    stored = {
        "apiVersion": "resource.k8s.io/v1alpha2",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": "gpu", "namespace": case.namespace, "uid": case.id},
        "spec": {"spec": {"resourceClassName": "gpu"}},
    }
    written = case.run("etcdctl", "put", key, json.dumps(stored), "--write-out=json").stdout
    case.run("etcdctl", "del", key)
    case.kubectl("delete", "deployment/web")
    result = case.undo(json.loads(written)["header"]["revision"], code=INCOMPLETE)
    expect(case.run("etcdctl", "get", key).stdout, "")
    expect_warning(result, "gpu", "left out")
    case.expect_pages("web", "good")


def case_rotated_key(case: Case) -> None:
    key = f"/registry/{ENCRYPTED_KIND}/{case.namespace}/old"
    case.remove_keys_later(key)
    template = {"spec": serve_text("good")}
    case.apply(describe("PodTemplate", "old", template=template))
    good = start_web(case)
    case.kubectl("delete", "podtemplate/old", "deployment/web")
    case.undo(good, ENCRYPTED_KIND, "--assume-readable")
    expect(len(case.list_objects(ENCRYPTED_KIND)), 1)
    case.kubectl("delete", "podtemplate/old")
    rotate_key(case)
    case.apply(describe("PodTemplate", "new", template=template))
    result = case.undo(good, "--only-deleted", code=INCOMPLETE)
    expect(case.run("etcdctl", "get", key, "--keys-only").stdout, "")
    expect(len(case.list_objects(ENCRYPTED_KIND)), 1)
    expect_warning(result, "podtemplate/old", "left out")
    case.expect_pages("web", "good")


def case_removed_node(case: Case) -> None:
    """The pod ran on a node that has left the cluster since."""
    taint = {"key": case.id, "effect": "NoSchedule"}
    case.remove_later(f"node/{case.id}")
    case.apply(describe("Node", case.id, spec={"taints": [taint]}))
    case.apply(*application("web", {**serve_text("good"), "schedulerName": "none"}))
    (first,) = case.wait("a pod", lambda: case.list_pods("web"))
    bind(case, first, case.id)
    good = case.read_revision()
    case.kubectl("delete", "deployment/web")
    case.kubectl("delete", "pods", "--all", "--force")
    case.kubectl("delete", f"node/{case.id}")
    case.undo(good, "--wait=0s")
    # This takes the place of the scheduler, which would never have chosen a node without a kubelet.
    query = {"fieldSelector": "spec.nodeName="}
    (second,) = case.wait("a pod without a node", lambda: case.list_objects("pods", **query), 20)
    bind(case, second, objects.NODE_NAME)
    case.expect_pages("web", "good")


def case_reused_volume(case: Case) -> None:
    """Another claim has the volume today, and must keep it."""
    case.create_volumes(1)
    case.apply(describe("PersistentVolumeClaim", "old", spec=objects.claim_spec(case.id)))
    case.kubectl("wait", "pvc/old", "--for=jsonpath={.status.phase}=Bound")
    good = case.read_revision()
    case.kubectl("delete", "pvc/old")
    case.patch(f"pv/{case.id}-0", {"spec": {"claimRef": None}})
    spec = objects.serve_volume(objects.SHOW_DATA, persistentVolumeClaim={"claimName": "new"})
    case.apply(describe("PersistentVolumeClaim", "new", spec=objects.claim_spec(case.id)))
    case.apply(*application("web", spec))
    case.wait_for_pages("web", "")
    result = case.attempt_undo("pvc/old", f"--to={good}")
    expect(case.get(f"pv/{case.id}-0")["spec"]["claimRef"]["name"], "new")
    expect(case.get("pvc/new")["status"]["phase"], "Bound")
    expect_warning(result, f"{case.id}-0")
    case.expect_pages("web", "")


def case_taken_address(case: Case) -> None:
    case.apply(*application("cart", serve_text("good")))
    case.wait_for_pages("cart", "good")
    good = start_web(case)
    address = case.get("service/cart")["spec"]["clusterIP"]
    case.kubectl("delete", "deployment/web", "service/web", "service/cart")
    case.apply(objects.service("rival", clusterIP=address, selector={"app": "cart"}))
    refused = case.attempt_undo(f"--to={good}", "--only-deleted")
    expect_code(refused, 4)
    expect_warning(case.follow_hint(refused), "service/cart")
    case.expect_pages("web", "good")
    expect(case.fetch_from_service("rival"), "good")


def case_taken_name(case: Case) -> None:
    case.apply(*application("cart", serve_text("earlier")))
    case.wait_for_pages("cart", "earlier")
    good = start_web(case)
    case.kubectl("delete", "deployment/web", "deployment/cart")
    case.apply(*application("cart", serve_text("newer")))
    case.wait_for_pages("cart", "newer")
    case.follow_hint(case.attempt_undo(f"--to={good}"))
    case.expect_pages("web", "good")
    case.expect_pages("cart", "newer")


def rewrite_as_v1(case: Case, group: str) -> None:
    path = f"/apis/{group}/v1/namespaces/{case.namespace}/widgets/one"

    def rewrite() -> bool:
        changed = case.api.get(path)
        changed["spec"]["size"] += 1
        case.api.call("PUT", path, changed)
        stored = case.run("etcdctl", "get", f"/registry/{group}/widgets/{case.namespace}/one").stdout
        return stored.split('"apiVersion":"')[1].startswith(f'{group}/v1"')

    case.wait("the new version of the widget", rewrite)


def move_to_v1(case: Case, group: str) -> None:
    case.apply(objects.definition(group, "v1beta1", "v1"))
    case.patch(f"crd/widgets.{group}", {"status": {"storedVersions": ["v1"]}}, "--subresource=status")
    case.apply(objects.definition(group, "v1"))


def list_sizes(case: Case, group: str, version: str = "v1") -> list[int]:
    """Lists the widgets of the whole cluster, which fails if one of them is unreadable."""
    listing = case.wait("a list of widgets", lambda: case.api.get(f"/apis/{group}/{version}/widgets"), 15)
    return [item["spec"]["size"] for item in listing["items"]]


def rotate_key(case: Case) -> None:
    """The API server reads its configuration once a minute."""

    def count_reloads() -> list[str]:
        metrics = case.api.call("GET", "/metrics").text
        return re.findall(r'^apiserver_encryption\w+automatic_reloads_total.*"success".*', metrics, re.M)

    earlier = count_reloads()
    ENCRYPTION_CONFIG.write_text(describe_encryption(case.id))
    wait_for("the new key", lambda: count_reloads() != earlier, pause_seconds=10)


def bind(case: Case, pod: objects.Object, node: str) -> None:
    name = pod["metadata"]["name"]
    case.api.create(f"/api/v1/namespaces/{case.namespace}/pods/{name}/binding", name, target={"name": node})
