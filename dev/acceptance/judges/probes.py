"""In each state of a member, the probes over HTTP and systemd's READY must say the same as in a real etcd."""

import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from signal import SIGCONT, SIGSTOP

import requests

from dev.acceptance.cluster import REAL_ETCD, Cluster, Node, Store
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, wait_for
from dev.acceptance.trial import Trial

REQUESTS = """
    GET /health
    GET /health?serializable=true
    GET /health?serializable=false&serializable=true
    GET /health?exclude=NOSPACE
    GET /health?exclude=NOSPACE&exclude=CORRUPT&serializable=true
    GET /livez
    GET /livez?verbose
    GET /livez?verbose=false&exclude=serializable_read
    GET /livez/serializable_read?verbose
    GET /readyz
    GET /readyz?verbose=true&unknown=1
    GET /readyz?verbose&exclude=linearizable%5Fread&exclude=unknown
    GET /readyz?exclude=non_learner
    GET /readyz?exclude=data_corruption
    GET /readyz/data_corruption
    GET /readyz/linearizable_read
    GET /readyz/non_learner?exclude=non_learner
    GET /readyz/serializable_read
    POST /health
    POST /readyz
"""

# A member without its cluster gets this much time to report READY by mistake.
SILENCE_SECONDS = 2

# What a store has said, by state and request.
Observations = dict[str, str]


def judge(trial: Trial) -> None:
    with ThreadPoolExecutor() as pool:
        expected, actual = pool.map(observe_states, [REAL_ETCD, trial.store], [12379, 22379])
    for name, text in expected.items():
        difference = f"etcd: {text!r}\nthis store: {actual[name]!r}"
        trial.record(name, None if text == actual[name] else difference)


class Member:
    """A node whose service manager is this test."""

    def __init__(self, cluster: Cluster, node: Node, observations: Observations) -> None:
        self.cluster = cluster
        self.node = node
        self._observations = observations
        port = int(node.client_url.rpartition(":")[2])
        # Unlike the port for clients, this one responds while etcd starts.
        self._url = f"http://127.0.0.1:{port + 2}"
        self._notify_path = Path(f"notify-{port}").resolve()
        self._systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._systemd.bind(str(self._notify_path))

    def start(self, state: str = "new") -> None:
        variables = {"NOTIFY_SOCKET": str(self._notify_path)}
        self.cluster.start_node(self.node, state, [f"--listen-metrics-urls={self._url}"], variables)
        wait_for("the port for probes", lambda: self.send("GET /livez"))

    def send(self, request: str) -> str:
        method, target = request.split()
        response = requests.request(method, self._url + target, timeout=WAIT_SECONDS_MAX)
        # A read can fail for several reasons, and etcd lists its checks in any order.
        text = re.sub(r"(_read failed:|RANGE ERROR:).*", r"\1", response.text.strip())
        return " | ".join([str(response.status_code), *sorted(text.splitlines())])

    def wait_for_text(self, request: str, text: str) -> None:
        wait_for(f"{text} from {request}", lambda: text in self.send(request))

    def observe(self, state: str) -> None:
        lines = REQUESTS.strip().split("\n    ")
        # Without a quorum, each read of etcd takes several seconds to fail.
        with ThreadPoolExecutor(len(lines)) as pool:
            for request, text in zip(lines, pool.map(self.send, lines), strict=True):
                self._observations[f"{state}: {request}"] = text

    def reports_ready(self, seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            self._systemd.settimeout(left)
            try:
                if b"READY=1" in self._systemd.recv(4096):
                    return True
            except TimeoutError:
                break
        return False

    def observe_without_cluster(self, state: str) -> None:
        self.observe(state)
        self._observations[f"{state}: READY"] = str(self.reports_ready(SILENCE_SECONDS))

    def observe_when_ready(self, state: str) -> None:
        if not self.reports_ready(WAIT_SECONDS_MAX):
            raise Failure(f"{self.cluster.store.name} has not reported READY in the state: {state}")
        self.observe(state)


def observe_states(store: Store, port: int) -> Observations:
    observations: Observations = {}
    # An election, which a busy machine can cause, would change the responses.
    cluster = Cluster(store, port=port, options=["--election-timeout=2000"])
    first, second, third = [Member(cluster, node, observations) for node in cluster.nodes]
    try:
        first.start()
        first.observe_without_cluster("before the cluster exists")
        second.start()
        third.start()
        first.observe_when_ready("healthy")
        observations["HEAD /livez"] = first.send("HEAD /livez")
        cluster.wait_until_healthy()
        observe_lost_quorum(first, [second, third])
        observe_learner(cluster, observations)
        observe_alarms(first)
    finally:
        cluster.__exit__()
    return observations


def observe_lost_quorum(member: Member, others: list[Member]) -> None:
    processes = [other.node.process for other in others if other.node.process]
    for process in processes:
        process.send_signal(SIGSTOP)
    member.wait_for_text("GET /health", "RAFT NO LEADER")
    member.observe("without a quorum")
    member.node.kill()
    member.start()
    member.observe_without_cluster("restarted without a quorum")
    for process in processes:
        process.send_signal(SIGCONT)
    member.cluster.wait_until_healthy()
    member.observe_when_ready("after the return of the quorum")


def observe_learner(cluster: Cluster, observations: Observations) -> None:
    learner = Member(cluster, cluster.plan_node(), observations)
    addition = ["member", "add", learner.node.name, "--learner", f"--peer-urls={learner.node.peer_url}"]
    # etcd refuses changes until its members have been connected for 5 s.
    wait_for("the new member", lambda: cluster.etcdctl(*addition))
    learner.start("existing")
    learner.observe_when_ready("learner")
    learner.node.kill()


def observe_alarms(member: Member) -> None:
    url = f"{member.node.client_url}/v3/maintenance/alarm"
    member_id = str(member.cluster.read_id(member.node))

    def change(action: str, alarm: str) -> None:
        request = {"action": action, "alarm": alarm, "memberID": member_id}
        requests.post(url, json=request, timeout=WAIT_SECONDS_MAX).raise_for_status()

    for alarm in ["NOSPACE", "CORRUPT"]:
        change("ACTIVATE", alarm)
        member.observe(f"alarm {alarm}")
        change("DEACTIVATE", alarm)
