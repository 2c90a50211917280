"""Moves three control planes of kubeadm with real kubelets from etcd to Remex and back, by the guide.

An application runs the whole time, and a client writes through each API server. A command of the guide that
fails ends the acceptance test, because the later steps need its result.
"""

import re
import time
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from dev.acceptance.api_clients import Clients
from dev.acceptance.nodes.chart import install_chart
from dev.acceptance.nodes.kubeadm import KubeadmCluster, start_cluster
from dev.acceptance.nodes.machines import Machine
from dev.acceptance.nodes.move import Move, name_store
from dev.acceptance.nodes.shop import Shop
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, wait_for
from dev.acceptance.trial import Trial

WRITE_PAUSE_SECONDS = 0.5
# etcd takes up to 15 s to stop. A kubelet that then waits for its API server loses another 34 s.
SWAP_SECONDS_MAX = 40
PAGE_KEY = "/registry/configmaps/shop/web"
SHOP_PAGE = ["configmap/web", "--namespace=shop"]


class Steps:
    """Each public method is a step, and `STEPS` has their order."""

    def __init__(self, trial: Trial, cluster: KubeadmCluster) -> None:
        self._trial = trial
        self._cluster = cluster
        self._move = Move(cluster)
        self._shop = Shop(cluster)
        self._clients: dict[str, Clients] = {}

    def deploy(self) -> None:
        self._shop.publish("on etcd")
        for machine in self._cluster.machines:
            self._start_clients(machine)
        self._expect_members("etcd")

    def mirror(self) -> None:
        first = self._cluster.first
        mirror = self._move.start_mirror(first)
        with self._trial.check("the mirror shows a change of the application, at its revision in etcd"):
            wait_for(
                "the copy", lambda: "on etcd" in first.run("remex", "kube", "get", *SHOP_PAGE, "-o=yaml")
            )
            self._shop.publish("beside a mirror")
            revision = self._cluster.etcdctl(first, "get", PAGE_KEY)["kvs"][0]["mod_revision"]
            change = re.compile(rf"\b{revision}\b.*beside a mirror")
            wait_for("the change", lambda: change.search(first.run("remex", "kube", "log", *SHOP_PAGE)))
        with self._trial.check("the commands of the guide show the mirror and the change"):
            expect("beside a mirror" in self._move.run(first, "remex kube log"), True)
        with self._trial.check("the mirror refuses a write"):
            refusal = first.run_script("if remex put hello world 2>&1; then exit 1; fi")
            expect("mirror" in refusal, True)
        with self._trial.check("the mirror stops"):
            expect(mirror.poll(), None)
            # This is the only such process in the namespace of the machine.
            first.run_script('kill "$(pgrep -x remex)"')
            expect(mirror.wait(WAIT_SECONDS_MAX), 0)

    def prepare(self) -> None:
        self._move.build_image()
        before = self._list_store_processes()
        self._move.prepare()
        with self._trial.check("etcd keeps running during the preparation"):
            expect(self._list_store_processes(), before)

    def swap(self) -> None:
        # This change is newer than the preparation.
        self._shop.publish("prepared")
        earlier = self._cluster.etcdctl(self._cluster.first, "get", PAGE_KEY)["kvs"][0]
        self._shop.publish("before the swap")
        servers = self._describe_api_servers()
        restarts = self._count_controller_restarts()
        began = time.monotonic()
        with self._watch_move("the swap", "remex"):
            self._move.swap()
            self._move.wait_for_members()
        self._trial.notes.append(f"restarts of controllers: {self._count_controller_restarts() - restarts}")
        if self._trial.timed:
            with self._trial.check(f"no API server pauses for more than {SWAP_SECONDS_MAX} s"):
                expect([it for it in self._measure_pauses(began) if it > SWAP_SECONDS_MAX], [])
        with self._trial.check("no API server restarts or lists again"):
            expect(self._describe_api_servers(), servers)
        with self._trial.check("each member has the history from before the swap"):
            for machine in self._cluster.machines:
                found = self._cluster.etcdctl(machine, "get", PAGE_KEY, f"--rev={earlier['mod_revision']}")
                expect(found["kvs"], [earlier])
        with self._trial.check("the commands of the guide verify the swap"):
            self._move.verify()
        self._move.tell_kubeadm()

    def finish(self) -> None:
        for machine in self._cluster.machines:
            self._move.remove_uid(machine)
        self._check_cluster("a restart of each member", "remex")

    def join(self) -> None:
        machine = self._cluster.site.add_machine()
        self._move.pull_image(machine)
        self._cluster.join(machine)
        self._start_clients(machine)
        self._check_cluster("a join", "remex")

    def upgrade(self) -> None:
        # kubeadm cannot migrate the configuration of the old CoreDNS that the acceptance test has.
        self._cluster.machines[1].run("kubeadm", "upgrade", "node", "--skip-phases=addon")
        self._check_cluster("kubeadm upgrade node", "remex")

    def reset(self) -> None:
        """Removes an adopted member, so that the way back has both kinds."""
        machine = self._cluster.machines[2]
        self._clients[machine.name].stop()
        self._cluster.reset(machine)
        with self._trial.check("kubeadm reset leaves no data of Remex"):
            expect(machine.run("find", "/var/lib", "-path", "/var/lib/etcd/*"), "")
        machine.save_logs()
        machine.remove()
        self._check_cluster("a reset", "remex")

    def back(self) -> None:
        with self._watch_move("the way back", "etcd"):
            self._move.go_back()
        self._move.restore_kubeadm_config()

    def cancel(self) -> None:
        """Swaps a single member, and puts etcd back."""
        machine = self._cluster.machines[-1]
        self._move.prepare_member(machine)
        self._move.swap_member(machine)
        wait_for(f"Remex on {machine.name}", lambda: name_store(machine) == "remex")
        with self._trial.check("only the API server of the swapped member fails, as the guide says"):
            api = self._cluster.connect(machine)
            # The API server caches the result of this probe, so the failure appears only later.
            wait_for("a failed probe of the store", lambda: api.status_of("GET", "/readyz/etcd") == 500)
            self._clients[self._cluster.first.name].wait_for_writes()
        self._move.cancel_swap(machine)
        self._check_cluster("a canceled swap", "etcd")

    def chart(self) -> None:
        for clients in self._clients.values():
            clients.stop()
        install_chart(self._cluster)
        kubectl = self._cluster.kubectl
        with self._trial.check("each pod of the chart has the written value"):
            for number in range(3):
                expect(kubectl("exec", f"remex-{number}", "--", "remex", "get", "hello").strip(), '"world"')
        with self._trial.check("the value survives the deletion of all pods"):
            kubectl("delete", "pods", "remex-0", "remex-1", "remex-2")
            read = ["exec", "remex-0", "--", "remex", "get", "hello"]
            expect(wait_for("the new pods", lambda: kubectl(*read)).strip(), '"world"')

    @contextmanager
    def _watch_move(self, move: str, store: str) -> Iterator[None]:
        """Checks that the application does not notice the block, and notes the pause of the API servers."""
        containers = self._shop.list_containers()
        began = time.monotonic()
        with self._shop.visit() as failures:
            yield
            self._cluster.wait_until_ready()
            self._wait_for_writes()
        pauses = self._measure_pauses(began)
        self._trial.notes.append(f"writes pause {min(pauses):.0f} to {max(pauses):.0f} s for {move}")
        with self._trial.check(f"the application serves each request during {move}, in the same containers"):
            expect(failures, [])
            expect(self._shop.list_containers(), containers)
        self._check_cluster(move, store)

    def _check_cluster(self, event: str, store: str) -> None:
        self._cluster.wait_until_ready()
        self._wait_for_writes()
        with self._trial.check(f"after {event}, each control plane has a voter that runs {store}"):
            self._expect_members(store)
        acknowledged: dict[str, str] = {}
        for clients in self._clients.values():
            acknowledged |= clients.acknowledged.copy()
        with self._trial.check(f"after {event}, each member has each acknowledged write with its version"):
            for machine in self._cluster.machines:
                expect(acknowledged.items() - self._read_versions(machine).items(), set())
        with self._trial.check(f"after {event}, the watcher of each API server has each write"):
            watchers = [self._clients[machine.name] for machine in self._cluster.machines]
            wait_for(
                "the watchers",
                lambda: all(acknowledged.items() <= it.watched.copy().items() for it in watchers),
            )
        with self._trial.check(f"after {event}, a new version of the application runs"):
            self._shop.publish(f"after {event}")

    def _start_clients(self, machine: Machine) -> None:
        self._clients[machine.name] = Clients(
            self._cluster.connect(machine), machine.name, WRITE_PAUSE_SECONDS
        )

    def _wait_for_writes(self) -> None:
        for machine in self._cluster.machines:
            self._clients[machine.name].wait_for_writes()

    def _measure_pauses(self, since: float) -> list[float]:
        return [self._clients[machine.name].measure_pause(since) for machine in self._cluster.machines]

    def _expect_members(self, store: str) -> None:
        machines = self._cluster.machines
        members = self._cluster.etcdctl(self._cluster.first, "member", "list")["members"]
        found = sorted((it.get("name", ""), it["peerURLs"], it.get("isLearner", False)) for it in members)
        expect(found, [(it.name, [f"https://{it.address}:2380"], False) for it in machines])
        expect([name_store(it) for it in machines], [store] * len(machines))

    def _read_versions(self, machine: Machine) -> dict[str, str]:
        """Reads from the store, because the API server could still have a lost object in its cache."""
        prefix = "/registry/configmaps/default/"
        records = self._cluster.etcdctl(machine, "get", "--prefix", prefix, "--keys-only")["kvs"]
        return {b64decode(it["key"]).decode().removeprefix(prefix): str(it["mod_revision"]) for it in records}

    def _list_store_processes(self) -> list[str]:
        return [machine.run("pgrep", "-x", "etcd") for machine in self._cluster.machines]

    def _describe_api_servers(self) -> list[tuple[str, int]]:
        """Returns the process of each API server, and how often it has filled a cache from the store."""
        described = []
        for machine in self._cluster.machines:
            metrics = self._cluster.connect(machine).call("GET", "/metrics").text
            counts = re.findall(
                r"^apiserver_watch_cache_initializations_total\S* (\d+)$", metrics, re.MULTILINE
            )
            if not counts:
                raise Failure("the API server does not count the initializations of its caches")
            described.append((machine.run("pgrep", "-x", "kube-apiserver"), sum(map(int, counts))))
        return described

    def _count_controller_restarts(self) -> int:
        selector = "component in (kube-controller-manager, kube-scheduler)"
        api = self._cluster.connect(self._cluster.first)
        pods = api.get("/api/v1/namespaces/kube-system/pods", labelSelector=selector)["items"]
        return sum(pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods)


STEPS: list[Callable[[Steps], None]] = [
    Steps.deploy,
    Steps.mirror,
    Steps.prepare,
    Steps.swap,
    Steps.finish,
    Steps.join,
    Steps.upgrade,
    Steps.reset,
    Steps.back,
    Steps.cancel,
    Steps.chart,
]


def judge(trial: Trial) -> None:
    names = [step.__name__ for step in STEPS]
    last = trial.keep_after or names[-1]
    if last not in names:
        raise Failure(f"unknown step {last}; the steps are {', '.join(names)}")
    with start_cluster(trial) as cluster:
        steps = Steps(trial, cluster)
        for step in STEPS[: names.index(last) + 1]:
            trial.announce(step.__name__)
            step(steps)
