"""Records what etcdctl prints, without the parts that differ between two clusters of the same store."""

import re
import shlex
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from dev.acceptance.cluster import Cluster
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, wait_for

MASKS = [
    # The log of the client library.
    (r'^\{"level":.*\n', ""),
    (r"127\.0\.0\.1:\d+", "<address>"),
    (r"(took(?: =)?) \S+", r"\1 <time>"),
    (r"(remaining\()\d+s", r"\1<time>"),
    (r'("raft_term":|"RaftTerm" : )\d+', r"\1<term>"),
    # etcdctl pads ids to 16 characters.
    (r" +(<\w+>)", r" \1"),
]


class Transcript:
    """The commands that one etcdctl has sent to one cluster, with their outputs."""

    def __init__(self, etcdctl: Path, cluster: Cluster) -> None:
        self.cluster = cluster
        self.outputs: dict[str, str] = {}
        self._etcdctl = etcdctl
        self._names: dict[str, str] = {}
        self._masks = list(MASKS)
        self._runs: Counter[str] = Counter()

    def name(self, name: str, value: str | int) -> None:
        """Lets `<name>` stand for an id, an address or a path, in commands and in outputs."""
        if isinstance(value, int):
            self._names[f"<{name}>"] = f"{value:x}"
            self._masks.insert(0, (rf"\b(0*{value:x}|{value})\b", f"<{name}>"))
        else:
            self._names[f"<{name}>"] = value
            self._masks.append((re.escape(value), f"<{name}>"))

    def peek(self, command: str, stdin: str = "") -> str:
        """Runs a command without recording it."""
        result = subprocess.run(
            self._expand(command),
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=WAIT_SECONDS_MAX,
        )
        return result.stdout + (f"exit code {result.returncode}\n" if result.returncode else "")

    def run(self, command: str, stdin: str = "", *, hide: str = "", unordered: bool = False) -> None:
        """`hide` is a pattern for values that depend on the cluster, such as its size."""
        output = self.peek(command, stdin)
        self.record(command, re.sub(hide, "<hidden>", output) if hide else output, unordered)

    def run_all(self, commands: str) -> None:
        for command in commands.strip().splitlines():
            self.run(command.strip())

    def retry(self, command: str) -> str:
        """Repeats a command until it succeeds, and returns its output without recording it."""

        def attempt() -> str:
            if "exit code" in (output := self.peek(command)):
                raise Failure(output)
            return output

        return wait_for(command, attempt)

    @contextmanager
    def background(self, command: str, stdin: str = "", *, hide: str = "") -> Iterator["Output"]:
        """Runs a command that never ends by itself until the end of the block."""
        with tempfile.NamedTemporaryFile() as file:
            output = Output(Path(file.name))
            with subprocess.Popen(
                self._expand(command), stdin=subprocess.PIPE, stdout=file, stderr=file, text=True
            ) as process:
                print(stdin, end="", file=process.stdin, flush=True)
                try:
                    yield output
                    text = output.file.read_text()
                finally:
                    process.terminate()
        self.record(command, re.sub(hide, "<hidden>", text) if hide else text)

    def record(self, command: str, output: str, unordered: bool = False) -> None:
        for pattern, replacement in self._masks:
            output = re.sub(pattern, replacement, output, flags=re.MULTILINE)
        self._runs[command] += 1
        if self._runs[command] > 1:
            command += f" #{self._runs[command]}"
        self.outputs[command] = "".join(sorted(output.splitlines(keepends=True))) if unordered else output

    def _expand(self, command: str) -> list[str]:
        words = shlex.split(re.sub(r"<\w+>", lambda match: self._names[match[0]], command))
        endpoint = [] if "--endpoints" in command else [f"--endpoints={self.cluster.nodes[0].client_url}"]
        return [str(self._etcdctl), *endpoint, "--dial-timeout=30s", "--command-timeout=30s", *words]


class Output:
    """What a running command has printed so far."""

    def __init__(self, file: Path) -> None:
        self.file = file

    def wait_for(self, text: str) -> None:
        wait_for(f"the output {text!r}", lambda: text in self.file.read_text())
