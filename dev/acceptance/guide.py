"""Reads commands from the manual, so that an acceptance test runs them as they are printed."""

import re
import textwrap
from collections.abc import Mapping

from dev.acceptance import tools
from dev.acceptance.processes import Failure


class Guide:
    """A page below docs/how-to. `values` has the replacement for each of its examples, such as a host."""

    def __init__(self, page: str, values: Mapping[str, str]) -> None:
        self._page = page
        self._values = values
        text = (tools.REPOSITORY / "docs/how-to" / page).read_text()
        blocks = re.findall(r"^ *```\w+\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL)
        self._blocks = [textwrap.dedent(block) for block in blocks]

    def find_block(self, part: str) -> str:
        """Returns the only block of code that contains this text."""
        found = [block for block in self._blocks if part in block]
        if len(found) != 1:
            raise Failure(f"{self._page} has {len(found)} blocks with {part!r}, but the test needs one")
        return replace_examples(found[0], self._values)


def replace_examples(block: str, values: Mapping[str, str]) -> str:
    for example, value in values.items():
        block = block.replace(example, value)
    return block
