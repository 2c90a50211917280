"""Runs cases of `remex kube undo` side by side, inside the machine of the acceptance test kubelet-undo."""

import argparse
import filecmp
import json
import os
import shutil
import signal
import socket
import sys
import time
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import requests

from dev.acceptance.api_server import ApiServer
from dev.acceptance.nodes.single import STORE_PROCESS_ID, STORE_URL
from dev.acceptance.processes import Failure, run, wait_for
from dev.acceptance.trial import describe
from dev.acceptance.undo.case import LOGS, RESULTS, Case
from dev.acceptance.undo.groups import Scenario, select_cases
from dev.acceptance.undo.objects import NODE_NAME


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="dev/acceptance/undo/run", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a case or a group [default: all]")
    parser.add_argument("--program", type=Path, help="first restart Remex with this program")
    parser.add_argument("--jobs", type=int, default=14, help="cases that run at the same time [default: 14]")
    options = parser.parse_args()
    try:
        options.cases = select_cases(options.names)
    except Failure as failure:
        parser.error(str(failure))
    # The cases delete whatever they find, so they must never reach another cluster.
    if socket.gethostname() != NODE_NAME or not STORE_PROCESS_ID.exists():
        parser.error("the cases run only inside their machine; use dev/acceptance/run kubelet-undo")
    return options


def replace_program(program: Path) -> None:
    installed = Path.home().parents[1] / "bin/remex"
    if filecmp.cmp(program, installed, shallow=False):
        return
    installed.unlink()
    shutil.copy(program, installed)
    earlier = STORE_PROCESS_ID.read_text()
    os.kill(int(earlier), signal.SIGTERM)
    wait_for("a new process of Remex", lambda: STORE_PROCESS_ID.read_text() != earlier)


def connect() -> ApiServer:
    config = json.loads(run("kubectl", "config", "view", "--raw", "--output=json"))
    user = config["users"][0]["user"]
    certificate = Path("admin.pem")
    certificate.write_bytes(b64decode(user["client-certificate-data"]) + b64decode(user["client-key-data"]))
    session = requests.Session()
    session.cert = str(certificate)
    session.verify = "/etc/kubernetes/pki/ca.crt"
    return ApiServer(config["clusters"][0]["cluster"]["server"], session)


def run_case(api: ApiServer, name: str, scenario: Scenario) -> str | None:
    """Returns the failure of a case."""
    began = time.monotonic()
    case = Case(api, name)
    failure = None
    try:
        case.create_namespace()
        scenario(case)
    except Exception as error:
        failure = describe(error)
        case.log_failure(failure)
    case.clean_up()
    outcome = "ok" if failure is None else f"FAILED: {failure.strip().splitlines()[-1][:200]}"
    sys.stderr.write(f"{name:<28} {time.monotonic() - began:4.0f} s  {outcome}\n")
    return failure


def main() -> bool:
    options = parse_options()
    os.environ["REMEX_ENDPOINTS"] = STORE_URL
    LOGS.mkdir(exist_ok=True)
    if options.program:
        replace_program(options.program)
    api = connect()
    wait_for("Remex", lambda: run("remex", "status"))
    wait_for("the API server", lambda: api.call("GET", "/readyz"))
    with ThreadPoolExecutor(options.jobs) as pool:
        runs = {name: pool.submit(run_case, api, name, scenario) for name, scenario in options.cases.items()}
    failures = {name: finished.result() for name, finished in runs.items()}
    RESULTS.write_text(json.dumps(failures))
    return not any(failures.values())


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
