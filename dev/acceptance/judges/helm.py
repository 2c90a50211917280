"""Installs and updates the chart and the manifests of `deploy` with Helm and the StatefulSet controller.

No pod runs, because there is no kubelet. `cargo xtask rehearse` runs the pods.
"""

import json
from pathlib import Path

from dev.acceptance import tools
from dev.acceptance.cluster import Cluster
from dev.acceptance.control_plane import ControlPlane, create_pki
from dev.acceptance.processes import expect, run, wait_for
from dev.acceptance.stateful_set import StatefulSet
from dev.acceptance.tools import REPOSITORY
from dev.acceptance.trial import Trial

DEPLOY = REPOSITORY / "deploy"
CHART = str(DEPLOY / "helm/remex")
RELEASE = "8e65259d"
RELEASED_CHART = "released/deploy/helm/remex"
NOT_READY = "waits until all pods are ready"

VALUES = [
    "replicas=1,networkPolicy.enabled=false,podDisruptionBudget.enabled=false,upgradeGuard.enabled=false",
    "settings=null,podAnnotations=null",
    "replicas=5,dialects[0].name=hraftd,dialects[0].port=11000,listenHost=[::],service.type=NodePort",
    "tls.secretName=tls,podMonitor.enabled=true,podMonitor.tokenSecret=token,backup.credentialsSecret=s3",
    "tls.secretName=tls,tls.perPod=true,settings.require-client-cert=true,backup.claimName=backups,"
    "podMonitor.enabled=true,podMonitor.clientCertSecret=prometheus,podMonitor.labels.release=a",
]
INVALID_VALUES = {
    "replicas=0": "replicas",
    "replica=3": "replica",
    "settings.name=n1": "name",
    "tls.perPod=true": "set tls.secretName",
    "settings.require-client-cert=true": "set tls.secretName",
    "tls.secretName=a,settings.tls=/b": "settings.tls conflicts",
    "tls.secretName=a,settings.require-client-cert=true,podMonitor.enabled=true": "clientCertSecret",
}
# The API server checks only the metadata of these objects, because their real definitions are not installed.
CUSTOM_KINDS = {
    "PodMonitor": "monitoring.coreos.com",
    "Issuer": "cert-manager.io",
    "Certificate": "cert-manager.io",
}


def judge(trial: Trial) -> None:
    pki = create_pki()
    api = ControlPlane(pki)
    run("git", "-C", REPOSITORY, "archive", f"--output={Path.cwd()}/released.tar", RELEASE, "deploy")
    run("tar", "--extract", "--file=released.tar", "--one-top-level")
    with Cluster(trial.store, pki=pki) as cluster:
        api.start_api_server(cluster)
        api.start_controllers("statefulset", "--use-service-account-credentials")
        define_custom_kinds(api)
        # These installations come first, so that the API server has loaded their policies before the updates.
        chart, plain = StatefulSet(api, "chart"), StatefulSet(api, "plain")
        chart.helm("install", "remex", CHART)
        plain.kubectl("apply", f"--kustomize={DEPLOY}/kubernetes")
        for number, values in enumerate(VALUES):
            with trial.check(f"the chart installs with {values}"):
                install(StatefulSet(api, f"values-{number}"), values)
        for values, part in INVALID_VALUES.items():
            with trial.check(f"the chart refuses {values}"):
                chart.expect_error(part, "template", "remex", CHART, f"--set={values}")
        with trial.check("the API server accepts all other manifests"):
            apply_other_manifests(StatefulSet(api, "other"))
        with trial.check("make k8s-deploy runs the image that it pushes"):
            deploy_with_make(api, StatefulSet(api, "raft-k8s"))
        with trial.check("an update of the plain manifests waits for a pod that is down"):
            guard_update(plain)
        # The shared policy would also guard the releases of Helm.
        api.kubectl("delete", "validatingadmissionpolicybinding/remex-upgrade-guard")
        with trial.check(f"the chart of {RELEASE} deletes remex-2 while remex-0 is down, and upgrades"):
            upgrade_release(StatefulSet(api, "released"))
        with trial.check("an update of the chart waits for a pod that is down"):
            guard_update(chart)
        with trial.check("an update waits for a pod that is terminating"):
            wait_for_terminating_pod(chart)
        with trial.check("a broken update can be undone, and an update can repair a pod"):
            repair(chart)
        with trial.check("scaling and a restart of all pods work while a pod is down"):
            scale(chart)
        with trial.check("the guard works after a new installation, and can be turned off"):
            reinstall(chart)


def define_custom_kinds(api: ControlPlane) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind, group in CUSTOM_KINDS.items():
        plural = f"{kind.lower()}s"
        spec = {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", f"{plural}.{group}", spec=spec)
    api.kubectl("wait", "--for=condition=Established", "customresourcedefinitions", "--all")


def install(pods: StatefulSet, values: str) -> None:
    pods.helm("install", "remex", CHART, f"--set={values}")
    pods.wait_for_pods(pods.read()["spec"]["replicas"])
    # Helm skips the test pod during the installation, and does not refuse unknown fields in every mode.
    Path("rendered.yaml").write_text(
        pods.helm("get", "manifest", "remex") + pods.helm("get", "hooks", "remex")
    )
    validate(pods, "--filename=rendered.yaml")


def validate(pods: StatefulSet, source: str) -> None:
    strict = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"]
    pods.kubectl("apply", "--server-side", "--force-conflicts", *strict, source)


def apply_other_manifests(pods: StatefulSet) -> None:
    for folder in ["kubernetes", "raft-k8s"]:
        validate(pods, f"--kustomize={DEPLOY / folder}")
    for path in ["kubernetes/extra", "helm/cert-manager.yaml"]:
        validate(pods, f"--filename={DEPLOY / path}")
    pods.kubectl("apply", "--kustomize=released/deploy/kubernetes")
    pods.kubectl("apply", f"--kustomize={DEPLOY}/raft-k8s")


def deploy_with_make(api: ControlPlane, pods: StatefulSet) -> None:
    """A script in place of `docker` records its arguments."""
    here = Path.cwd()
    Path("docker").write_text(f'#!/bin/sh\necho "$@" >> {here}/docker.calls\n')
    Path("docker").chmod(0o755)
    variables = [f"PATH={here}:{tools.KUBERNETES}:/usr/bin:/bin", f"KUBECONFIG={here}/kubeconfig"]
    make = ["env", *variables, "make", f"--directory={REPOSITORY}"]
    run(*make, "k8s-deploy", "REGISTRY=registry.test/team", "TAG=1")
    image = pods.read()["spec"]["template"]["spec"]["containers"][0]["image"]
    expect(image, "registry.test/team/remex:1")
    commit = run("git", "-C", REPOSITORY, "rev-parse", "HEAD").strip()
    build = f"build --tag {image} --build-arg REVISION={commit} ."
    expect(Path("docker.calls").read_text(), f"{build}\npush {image}\n")
    run(*make, "k8s-undeploy")
    pods.wait_for_pods(0)
    api.kubectl("get", "validatingadmissionpolicybinding/remex-upgrade-guard")


def upgrade_release(pods: StatefulSet) -> None:
    pods.helm("install", "remex", RELEASED_CHART)
    pods.start()
    old = pods.list_pods()
    pods.fail(0)
    pods.expect_error("only 2 of 3 pods are ready", "upgrade", "remex", CHART)
    pods.helm("upgrade", "remex", RELEASED_CHART, "--set=image.tag=unguarded")
    pods.wait_for_replacement(2, old)
    pods.set_ready(0, True)
    pods.finish_update(old, [2, 1, 0])
    for options in [["--reuse-values"], ["--reset-values"]]:
        old = pods.list_pods()
        pods.helm("upgrade", "remex", CHART, "--set=podLabels.step=" + options[0].strip("-"), *options)
        pods.finish_update(old, [2, 1, 0])
    tls = ["upgrade", "remex", CHART, "--set=tls.secretName=tls"]
    pods.expect_error("security-transition=true", *tls)
    for is_transition in ["true", "false"]:
        old = pods.list_pods()
        pods.helm(*tls, f"--set=settings.security-transition={is_transition}")
        pods.finish_update(old, [2, 1, 0])


def guard_update(pods: StatefulSet) -> None:
    """remex-0 is down at the start of the update, and again after its first step."""
    pods.start()
    pods.kubectl("delete", "events", "--all")
    old = pods.list_pods()
    pods.fail(0)
    pods.set_image("guarded")
    pods.expect_refusal(2, NOT_READY, old)
    pods.set_ready(0, True)
    pods.wait_for_replacement(2, old)
    pods.set_ready(0, False)
    pods.set_ready(2, True)
    pods.expect_refusal(1, NOT_READY, {**old, 2: pods.list_pods()[2]})
    pods.set_ready(0, True)
    pods.finish_update(old, [1, 0])


def wait_for_terminating_pod(pods: StatefulSet) -> None:
    old = pods.list_pods()
    pods.kubectl(
        "patch", "pod/remex-0", "--patch=" + json.dumps({"metadata": {"finalizers": ["a.test/wait"]}})
    )
    pods.kubectl("delete", "pod/remex-0", "--wait=false")
    wait_for("the controller", lambda: pods.read()["status"]["currentReplicas"] == 2)
    pods.set_image("after-eviction")
    pods.expect_refusal(2, "terminating", old)
    pods.kubectl("patch", "pod/remex-0", "--type=merge", '--patch={"metadata":{"finalizers":null}}')
    pods.finish_update(old, [0, 2, 1])


def repair(pods: StatefulSet) -> None:
    old = pods.list_pods()
    pods.set_image("broken")
    pods.wait_for_replacement(2, old)
    broken = pods.list_pods()
    pods.kubectl("rollout", "undo", "statefulset/remex")
    pods.finish_update(broken, [2])
    old = pods.list_pods()
    expect(old[1], broken[1])
    pods.fail(0)
    pods.set_image("repairs")
    wait_for("the controller", lambda: pods.read()["status"].get("updatedReplicas", 0) == 0)
    pods.kubectl("delete", "pod/remex-0")
    pods.finish_update(old, [0, 2, 1])


def scale(pods: StatefulSet) -> None:
    for replicas in [3, 0]:
        pods.kubectl("scale", "statefulset/remex", "--replicas=5")
        pods.start()
        pods.set_ready(0, False)
        pods.wait_for_ready(4)
        pods.kubectl("scale", "statefulset/remex", f"--replicas={replicas}")
        pods.wait_for_pods(replicas)
    pods.kubectl("scale", "statefulset/remex", "--replicas=3")
    pods.start()
    old = pods.list_pods()
    pods.fail(0)
    pods.kubectl("delete", "pods", "--all")
    pods.finish_update(old, [0, 1, 2])


def reinstall(pods: StatefulSet) -> None:
    pods.helm("uninstall", "remex")
    pods.wait_for_pods(0)
    pods.helm("install", "remex", CHART)
    pods.start()
    pods.kubectl("delete", "events", "--all")
    old = pods.list_pods()
    pods.fail(0)
    upgrade = ["upgrade", "remex", CHART, "--set=image.tag=next"]
    pods.helm(*upgrade)
    pods.expect_refusal(2, NOT_READY, old)
    pods.helm(*upgrade, "--set=upgradeGuard.enabled=false")
    pods.wait_for_replacement(2, old)
