"""Runs acceptance tests side by side, each in its own namespaces, and prints one summary line for each."""

import argparse
import importlib
import os
import pkgutil
import shutil
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev.acceptance import judges, tools
from dev.acceptance.tools import REPOSITORY
from dev.acceptance.trial import Trial

JUDGES = [module.name.replace("_", "-") for module in pkgutil.iter_modules(judges.__path__)]
# These acceptance tests run real kubelets, which is too slow for CI.
NODE_JUDGES = ["kubelet", "kubelet-undo"]
# These acceptance tests run only if they are named.
NIGHTLY_JUDGES = ["arm", *NODE_JUDGES]
# These acceptance tests use the native API, which etcd does not have.
REMEX_JUDGES = ["kubernetes-objects", "kubernetes-undo", "etcdutl", "nginx", "python-client", "schemathesis"]
REMEX_JUDGES += NIGHTLY_JUDGES
# The tests of these libraries sleep for fixed times, so they and their nodes get the processor first.
SUITES = ["etcd-client", "etcd3", "etcd3gw", "kubernetes-storage", "tooz"]
JUDGE_SECONDS_MAX = 900
RUN_SECONDS_MAX = 300
NODE_JUDGE_SECONDS_MAX = 3600
KEEP_SECONDS_MAX = 10800
LOG_LINES_SHOWN = 10


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="dev/acceptance/run", description=__doc__)
    parser.add_argument(
        "judges",
        nargs="*",
        metavar="NAME",
        help=f"{', '.join(JUDGES)} [default: all but {', '.join(NIGHTLY_JUDGES)}]",
    )
    parser.add_argument("--store", choices=["remex", "etcd"], default="remex")
    parser.add_argument("--program", type=Path, help="the program of the store [default for etcd: 3.7]")
    parser.add_argument("--arm-program", type=Path, metavar="PATH", help="Remex for ARM, for the test arm")
    parser.add_argument("--timed", action="store_true", help="also check speed, one test at a time")
    parser.add_argument("--fuzz", type=int, metavar="SECONDS", help="the time for each run of Schemathesis")
    parser.add_argument("--seed", type=int, default=0, help="the first seed of robustness [default: 0]")
    parser.add_argument("--runs", type=int, default=2, help="the seeds of robustness [default: 2]")
    parser.add_argument("--jobs", type=int, default=4, help="tests that run at the same time [default: 4]")
    parser.add_argument(
        "--etcd",
        type=Path,
        default=tools.ETCD_3_6,
        metavar="DIR",
        help="the folder with etcd, etcdctl and etcdutl for the test kubelet [default: 3.6]",
    )
    parser.add_argument(
        "--keep-after",
        metavar="STEP",
        help="end a test with nodes after this step or an error, and leave them running until Ctrl-C",
    )
    parser.add_argument(
        "--case",
        action="append",
        default=[],
        metavar="NAME",
        help="run only this case or group of the acceptance test kubelet-undo; can be repeated",
    )
    parser.add_argument("--isolated-with-logs", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    for unknown in set(options.judges) - set(JUDGES):
        parser.error(f"unknown acceptance test {unknown}; the acceptance tests are {', '.join(JUDGES)}")
    if options.store == "etcd" and set(options.judges) & set(REMEX_JUDGES):
        parser.error(f"{' and '.join(REMEX_JUDGES)} need --store remex")
    if options.store == "remex" and not options.program:
        parser.error("--store remex needs --program, for example target/release/remex")
    if options.keep_after and (len(options.judges) != 1 or options.judges[0] not in NODE_JUDGES):
        parser.error(f"--keep-after needs exactly one acceptance test with nodes: {', '.join(NODE_JUDGES)}")
    if options.case and "kubelet-undo" not in options.judges:
        parser.error("--case needs the acceptance test kubelet-undo")
    if "arm" in options.judges and not options.arm_program:
        parser.error("the acceptance test arm needs --arm-program; to build it, run: cargo xtask nightly arm")
    options.etcd = options.etcd.resolve()
    options.program = (options.program or tools.ETCD / "etcd").resolve()
    if not os.access(options.program, os.X_OK):
        parser.error(f"{options.program} is not a program")
    if os.geteuid() != 0:
        parser.error("the acceptance tests need root, because each runs in its own namespaces")
    return options


def limit_seconds(judge: str, options: argparse.Namespace) -> int:
    if judge in NODE_JUDGES:
        return KEEP_SECONDS_MAX if options.keep_after else NODE_JUDGE_SECONDS_MAX
    if judge == "robustness":
        return JUDGE_SECONDS_MAX + RUN_SECONDS_MAX * int(options.runs)
    return JUDGE_SECONDS_MAX + 2 * int(options.fuzz or 0)


def run_isolated(judge: str, options: argparse.Namespace) -> tuple[bool, str]:
    """Runs this program again for one test. Returns whether the test passed, and its summary line."""
    logs = Path(tempfile.mkdtemp(prefix=f"remex-{judge}-"))
    seconds = limit_seconds(judge, options)
    command = [
        *(["nice", "--adjustment=-10"] if judge in SUITES else []),
        *[".ci/isolated", "unshare", "--pid", "--fork", "--kill-child", "--mount-proc"],
        # The shell stays the first process of the namespace, and collects the orphans.
        *["bash", "-c", f'timeout --foreground --verbose {seconds} "$@"; exit', "bash"],
        *[sys.executable, "-B", "-m", "dev.acceptance", judge, "--isolated-with-logs", str(logs)],
        *["--store", options.store, "--program", options.program, *(["--timed"] if options.timed else [])],
        *([f"--arm-program={options.arm_program.resolve()}"] if options.arm_program else []),
        *([f"--fuzz={options.fuzz}"] if options.fuzz else []),
        *([f"--keep-after={options.keep_after}"] if options.keep_after else []),
        *(f"--case={name}" for name in options.case),
        *[f"--etcd={options.etcd}", f"--seed={options.seed}", f"--runs={options.runs}"],
    ]
    # Variables such as ETCD_NAME or HTTP_PROXY must not change the result.
    variables = {"PATH": f"{tools.ETCD}:{os.environ['PATH']}", "LANG": "C.UTF-8"}
    result = subprocess.run(command, cwd=REPOSITORY, env=variables, stdout=subprocess.PIPE, text=True)
    summary = result.stdout.strip() or f"{judge} on {options.store}: FAILED with code {result.returncode}"
    if result.returncode == 0:
        shutil.rmtree(logs)
        return True, summary
    for log in sorted(logs.glob("*.log")):
        lines = log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]
        print(f"--- end of {log}", *(line[:300] for line in lines), sep="\n", file=sys.stderr)
    return False, f"{summary}; logs: {logs}"


def run_here(judge: str, options: argparse.Namespace) -> bool:
    # The temporary directory is in memory, and disappears with the namespace.
    os.chdir(tempfile.gettempdir())
    os.environ["HOME"] = tempfile.mkdtemp()
    Path("logs").symlink_to(options.isolated_with_logs)
    trial = Trial(judge, options)
    trial.run(importlib.import_module(f"{judges.__name__}.{judge.replace('-', '_')}").judge)
    print(trial.summarize())
    return not trial.failed


def main() -> bool:
    options = parse_options()
    if options.isolated_with_logs:
        return run_here(options.judges[0], options)
    left_out = NIGHTLY_JUDGES if options.store == "remex" else REMEX_JUDGES
    chosen = options.judges or [it for it in JUDGES if it not in left_out]
    if subprocess.run([REPOSITORY / "dev/acceptance/install", *chosen], stdout=subprocess.DEVNULL).returncode:
        return False
    if options.keep_after:
        # Ctrl-C also reaches the acceptance test, which then removes its nodes and prints its summary.
        signal.signal(signal.SIGINT, lambda *_: None)
    with ThreadPoolExecutor(1 if options.timed else options.jobs) as pool:
        results = list(pool.map(lambda judge: run_isolated(judge, options), chosen))
    print(*(summary for _, summary in results), sep="\n")
    return all(passed for passed, _ in results)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
