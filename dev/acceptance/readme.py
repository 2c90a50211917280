"""Runs the commands of README.md, and compares their output with the page. Needs root, curl and etcdctl.

The commands are the lines of `sh` blocks. A `text` block is what the `sh` block before it prints on a
terminal, apart from times of day, and a line `…` stands for any lines. Any other block fails the check. A
block that sets the PATH runs without the installed program. A node of `remex as` must listen on the addresses
in its row of the table. Commands in sentences are only checked with `--help`. All nodes run in a private
network. A command that ends with `&` is a follower, and the next one waits for its first files.
"""

import argparse
import os
import pty
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import tty
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, Process, expect, run, wait_for

REPOSITORY = Path(__file__).resolve().parents[2]
CARGO_DEV = "cargo dev"
CARGO_INSTALL = 'cargo install --locked --git "file://$PWD" remex-cli'
# Other steps of .ci/run have these commands.
ELSEWHERE = ["cargo xtask dist", "cargo test --workspace"]
SET_PATH = 'export PATH="$PWD/target/debug:$PATH"'
TIME = re.compile(r"(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d")
SERVER = re.compile(rf"^{CARGO_DEV}|\bremex (dev|serve|as)\b")


@dataclass
class Step:
    commands: list[str]
    output: str | None = None


def parse_addresses(page: str) -> dict[str, set[str]]:
    """Returns the addresses on which each imitated system listens, by its name after `remex as`."""
    rows = re.findall(r"^\|.+\| `([a-z-]+)` \| (`[0-9].+?) \|", page, re.MULTILINE)
    return {name: set(re.findall("`(.+?)`", addresses)) for name, addresses in rows}


def parse(page: str) -> list[Step]:
    steps: list[Step] = []
    lines = iter(page.replace("\\\n", "").splitlines())
    for line in lines:
        if line == "```sh":
            steps.append(Step([command for command in iter(lines.__next__, "```") if command]))
        elif line == "```text" and steps and steps[-1].output is None:
            steps[-1].output = "\n".join(iter(lines.__next__, "```"))
        elif line.lstrip().startswith(("```", "~~~")) or line.startswith(("    ", "\t")):
            raise Failure(f"cannot run the block that begins with {line!r}; use ```sh")
    for command in (command for step in steps for command in step.commands):
        # By default, an interactive zsh passes a comment to the command.
        if re.search(r"^\$ |…|(^| )#", command):
            raise Failure(f"cannot be pasted, because it has a prompt, a gap or a comment: {command}")
        if command.startswith("cargo ") and not command.startswith((CARGO_DEV, CARGO_INSTALL, *ELSEWHERE)):
            raise Failure(f"cannot run {command!r}, because the nodes have no network for cargo")
    return steps


def listeners() -> set[str]:
    return {line.split()[3] for line in run("ss", "--listening", "--tcp", "--numeric", "-H").splitlines()}


def stop(server: Process) -> None:
    if server.poll() is None:
        os.killpg(server.pid, signal.SIGINT)
    server.wait()


def launch(command: str, log: Path, servers: ExitStack) -> Process:
    with log.open("wb") as output:
        server = subprocess.Popen(
            ["bash", "-c", command],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    servers.callback(stop, server)
    return server


def start_follower(command: str, log: Path, servers: ExitStack) -> None:
    launch(command.removesuffix("&"), log, servers)
    wait_for(f"the files of {command}", lambda: "files at revision" in log.read_text())


def start_server(command: str, log: Path, servers: ExitStack) -> set[str]:
    """Waits until the command has started nodes that are ready, and returns their addresses."""
    before = listeners()
    server = launch(command, log, servers)

    def is_ready(address: str) -> bool:
        url = f"http://127.0.0.1:{address.rsplit(':', 1)[1]}/readyz"
        probe = ["curl", "--silent", "--fail", "--max-time", "5", url]
        return subprocess.run(probe, capture_output=True).returncode == 0

    def has_started() -> bool:
        if command.split()[1] == "dev":
            return "Ctrl-C stops the cluster" in log.read_text()
        return any(is_ready(address) for address in listeners() - before)

    try:
        # The time includes the build.
        seconds = 1800 if command.startswith(CARGO_DEV) else 60
        wait_for("a ready node", lambda: server.poll() is not None or has_started(), seconds)
        expect(server.poll(), None)
    except Failure as failure:
        raise Failure(f"{command}: {failure}\n{log.read_text()}") from None
    return listeners() - before


def run_in_terminal(script: str, path: str) -> list[str]:
    """Returns the lines that a successful script prints if its standard output is a terminal."""
    reader, terminal = pty.openpty()
    tty.setraw(terminal)
    with tempfile.TemporaryFile("w+") as errors:
        process = subprocess.Popen(
            ["timeout", str(WAIT_SECONDS_MAX), "bash", "-o", "pipefail", "-c", script],
            stdin=subprocess.DEVNULL,
            stdout=terminal,
            stderr=errors,
            env={**os.environ, "PATH": path, "NO_COLOR": "1", "COLUMNS": "160"},
        )
        os.close(terminal)
        printed = b""
        # A terminal reports its end with an error.
        with suppress(OSError):
            while part := os.read(reader, 65536):
                printed += part
        os.close(reader)
        if process.wait() != 0:
            errors.seek(0)
            raise Failure(f"{script} failed: {errors.read()[-1000:]}")
    return printed.decode().splitlines()


def compare(printed: list[str], shown: str) -> None:
    def normalize(line: str) -> str:
        return TIME.sub("TIME", line.rstrip()) + "\n"

    parts = ["(.*\n)*" if line == "…" else re.escape(normalize(line)) for line in shown.splitlines()]
    if not re.fullmatch("".join(parts), "".join(map(normalize, printed))):
        raise Failure("\n".join(["the page shows:", shown, "but the commands have printed:", *printed]))


def run_steps(steps: list[Step], listed: dict[str, set[str]], directory: Path, builds: bool) -> None:
    with ExitStack() as servers:
        for step in steps:
            printed = []
            path = os.environ["PATH"]
            for command in step.commands:
                if command == SET_PATH:
                    print(command)
                    path = f"{Path.cwd()}/target/debug:{path.removeprefix(f'{directory}/bin:')}"
                    continue
                if command in ELSEWHERE:
                    print(f"NOT RUN, because CI has a step of its own for it: {command}")
                    continue
                if command.startswith(CARGO_INSTALL):
                    print(f"{'ran before' if builds else 'REPLACED by --program'}: {command}")
                    continue
                if command.startswith(CARGO_DEV) and not builds:
                    print(f"REPLACED by --program: {CARGO_DEV}")
                    command = command.replace(CARGO_DEV, "remex dev")
                print(command)
                if SERVER.search(command):
                    started = time.monotonic()
                    addresses = start_server(command, Path(tempfile.mkdtemp(dir=directory), "log"), servers)
                    print(f"ready after {time.monotonic() - started:.0f} s")
                    if system := re.search(r"remex as (\S+)", command):
                        expect(addresses, listed.get(system[1]))
                elif command.endswith("&"):
                    start_follower(command, directory / "follower.log", servers)
                else:
                    printed += run_in_terminal(command, path)
            if step.output is not None:
                compare(printed, step.output)


def prepare(steps: list[Step], directory: Path, program: Path | None) -> None:
    """Creates `bin/remex` and the working directory `clone`. Builds run here, as they need the network."""
    clone = directory / "clone"
    if program:
        for folder in [directory / "bin", clone / "target/debug"]:
            folder.mkdir(parents=True)
            (folder / "remex").symlink_to(program.resolve(strict=True))
        return
    run("git", "clone", "--quiet", REPOSITORY, clone)
    commands = [command for step in steps for command in step.commands if command.startswith(CARGO_INSTALL)]
    for command in ["cargo fetch --locked", *commands]:
        print(command)
        environment = {**os.environ, "CARGO_INSTALL_ROOT": str(directory)}
        if subprocess.run(["bash", "-c", command], cwd=clone, env=environment).returncode != 0:
            raise Failure(f"{command} failed")
    commit = run("git", "-C", clone, "rev-parse", "HEAD")[:8]
    expect(run(directory / "bin/remex", "--version").split()[-1], f"({commit})")


def main() -> int:
    parser = argparse.ArgumentParser("python3 -m dev.acceptance.readme", description=__doc__)
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("--program", type=Path, help="use this `remex` instead of the commands of cargo")
    mode.add_argument("--build", action="store_true", help="build and install in a clone of the last commit")
    parser.add_argument("--save-program", type=Path, help="copy the tested `remex` to this file")
    parser.add_argument("--prepared", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    # The nodes have their own process groups, so a stopped run must end them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    page = (REPOSITORY / "README.md").read_text(encoding="utf-8")
    steps = parse(page)

    if directory := options.prepared:
        os.chdir(directory / "clone")
        os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
        run_steps(steps, parse_addresses(page), directory, options.build)
        for mention in re.findall(r"`(remex(?: [a-z]+)+)`", page):
            run(*shlex.split(mention), "--help")
        print("README.md: passed")
        return 0

    with tempfile.TemporaryDirectory(prefix="remex-readme-") as name:
        settings = ("REMEX_", "ETCDCTL_", "CARGO_TARGET", "CARGO_PROFILE", "CARGO_INCREMENTAL")
        for variable in [it for it in os.environ if it.startswith(settings)]:
            del os.environ[variable]
        prepare(steps, Path(name), options.program)
        if options.save_program:
            shutil.copy(Path(name, "bin/remex"), options.save_program)
        os.environ["XDG_CONFIG_HOME"] = name
        again = [sys.executable, "-Bum", "dev.acceptance.readme", *sys.argv[1:], "--prepared", name]
        return subprocess.run([".ci/isolated", *again], cwd=REPOSITORY).returncode


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(f"README.md: {failure}")
