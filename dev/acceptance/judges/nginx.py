"""Follows the guide to delivering configuration, while clients send requests to a real nginx."""

import json
import os
import re
import ssl
import threading
from http.client import HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from dev.acceptance.cluster import Cluster
from dev.acceptance.guide import Guide
from dev.acceptance.processes import WAIT_SECONDS_MAX, Process, expect, kill, log_of, run, start, wait_for
from dev.acceptance.trial import Trial

PORT = 8443
REQUESTS_AFTER_STEP = 50
SYSTEMCTL = """
[ "$2" = nginx ] || exit 0
if [ -s /run/nginx.pid ]; then nginx -c "$PWD/etc/nginx/nginx.conf" -s reload
else nginx -c "$PWD/etc/nginx/nginx.conf"; fi
"""


class Shop(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Visitor(threading.Thread):
    """Sends one request after another, each on a new connection, and never retries."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.requests = 0
        self.failures: list[str] = []
        # `rotate` compares the certificate itself.
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.check_hostname = False
        self._tls.verify_mode = ssl.CERT_NONE

    def run(self) -> None:
        while True:
            connection = HTTPSConnection("127.0.0.1", PORT, timeout=WAIT_SECONDS_MAX, context=self._tls)
            try:
                connection.request("GET", "/")
                if (status := connection.getresponse().status) != 200:
                    self.failures.append(f"status {status}")
            except (OSError, HTTPException) as error:
                self.failures.append(repr(error))
            connection.close()
            self.requests += 1

    def expect_no_failure(self) -> None:
        enough = self.requests + REQUESTS_AFTER_STEP
        wait_for("further requests", lambda: self.requests >= enough)
        expect(self.failures, [])


class Machine:
    """Runs the blocks of the guide, with its files below the current directory."""

    def __init__(self, program: Path) -> None:
        self.guide = Guide("deliver-configuration.md", {"/etc/": "etc/", "/var/cache/": "cache/"})
        # The acceptance test has its own mounts, so nginx can use the paths that Debian has built into it.
        for folder in ["/run", "/var/lib", "/var/log"]:
            run("mount", "-t", "tmpfs", "tmpfs", folder)
        for folder in ["bin", "certs", "etc/nginx", "etc/remex", "/var/lib/nginx", "/var/log/nginx"]:
            Path(folder).mkdir(parents=True)
        Path("bin/remex").symlink_to(program)
        os.environ["PATH"] = f"{Path.cwd()}/bin:{os.environ['PATH']}"
        for name, script in {"bin/systemctl": SYSTEMCTL, "server": 'echo "$DB_HOST $DB_POOL"'}.items():
            Path(name).write_text(f"#!/bin/sh\n{script}")
            Path(name).chmod(0o755)
        Path("etc/nginx/mime.types").write_text("types {}")
        Path("app.yaml").write_text(self.guide.find_block("max_body: 1m"))
        Path("etc/remex/nginx.conf.j2").write_text(self.guide.find_block("upstream shop"))

    def run(self, part: str, revision: int = 0) -> str:
        return run("sh", "-ec", self.guide.find_block(part).replace("REVISION", str(revision)))

    def start_unit(self) -> Process:
        unit = self.guide.find_block("[Service]").replace("\\\n", "").replace("$$", "$")
        return start("unit", "sh", "-c", "exec " + re.findall("ExecStart=(.*)", unit)[0])

    def rotate(self) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "certs/tls.key"]
        run("openssl", "req", "-x509", "-subj", "/CN=shop", *key, "-out", "certs/tls.crt")
        self.run("import certs/")
        wanted = Path("certs/tls.crt").read_text()
        wait_for("the new certificate", lambda: ssl.get_server_certificate(("127.0.0.1", PORT)) == wanted)


def read_report() -> Any:
    items = json.loads(run("remex", "ls", "prod-status/", "-o", "json"))["items"]
    expect(len(items), 1)
    return items[0]["value"]


def has_line(text: str) -> bool:
    return text in Path("etc/nginx/nginx.conf").read_text()


def judge(trial: Trial) -> None:
    machine = Machine(trial.store.program)
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", 8080), Shop).serve_forever, daemon=True).start()
    with Cluster(trial.store) as cluster:
        os.environ["REMEX_ENDPOINTS"] = cluster.urls
        with trial.check("one file becomes staging and production"):
            check_application(machine)
        machine.run("upstreams/shop-1")
        unit = machine.start_unit()
        machine.rotate()
        visitor = Visitor()
        visitor.start()
        with trial.check("rotated certificates"):
            for _ in range(5):
                machine.rotate()
            visitor.expect_no_failure()
        with trial.check("a typo and its revert"):
            check_typo(machine)
            visitor.expect_no_failure()
        with trial.check("an upstream with a lease"):
            run("remex", "put", "prod-nginx/upstreams/shop-2", "127.0.0.1:8080 weight=2", "--ttl", "1h")
            wait_for("the new upstream", lambda: has_line("weight=2"))
            run("remex", "touch", "prod-nginx/upstreams/shop-2", "--ttl", "2s")
            wait_for("the end of the upstream", lambda: not has_line("weight=2"))
            visitor.expect_no_failure()
        with trial.check("a killed leader"):
            cluster.find_leader().kill()
            cluster.wait_until_healthy()
            machine.rotate()
            visitor.expect_no_failure()
        with trial.check("a stopped cluster and a killed follower"):
            check_outage(machine, cluster, unit)
            visitor.expect_no_failure()
        trial.notes.append(f"{len(visitor.failures)} of {visitor.requests} requests failed")


def check_application(machine: Machine) -> None:
    machine.run("--split")
    machine.run("value-schema")
    expect("host: db.staging.internal\n  pool: 5\n" in machine.run("--join yaml"), True)
    expect(machine.run("./server"), "db.prod.internal 5\n")
    start("file", "sh", "-c", machine.guide.find_block("--join app.yaml"))
    wait_for("app.yaml", lambda: "host: db.prod.internal" in Path("etc/shop/app.yaml").read_text())


def check_typo(machine: Machine) -> None:
    good = wait_for("a report", lambda: read_report()["revision"])
    machine.run("16mb")
    wait_for("the error of nginx", lambda: "client_max_body_size" in str(read_report()["error"]))
    expect(has_line("client_max_body_size 8m;"), True)
    expect("for product photos" in machine.run("remex history"), True)
    machine.run("remex revert", good)
    wait_for("the revert", lambda: read_report()["error"] is None)


def check_outage(machine: Machine, cluster: Cluster, unit: Process) -> None:
    for node in cluster.nodes:
        node.kill()
    kill(unit)
    seen = len(log_of("unit").read_text())
    machine.start_unit()
    expect(machine.run("./server"), "db.prod.internal 5\n")
    wait_for("an error of the follower", lambda: "will retry" in log_of("unit").read_text()[seen:])
    for node in cluster.nodes:
        cluster.start_node(node)
    cluster.wait_until_healthy()
    machine.rotate()
