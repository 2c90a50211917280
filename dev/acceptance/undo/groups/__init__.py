"""Each module is a group. Its functions with the prefix `case_` are the cases."""

import importlib
import pkgutil
from collections.abc import Callable

from dev.acceptance.processes import Failure
from dev.acceptance.undo.case import Case

Scenario = Callable[[Case], None]


def select_cases(names: list[str]) -> dict[str, Scenario]:
    """Returns the cases and the cases of the groups with these names. Without a name, returns all."""
    groups = {module.name.replace("_", "-"): load(module.name) for module in pkgutil.iter_modules(__path__)}
    cases = {name: scenario for group in groups.values() for name, scenario in group.items()}
    selected: dict[str, Scenario] = {}
    for name in names:
        if name in groups:
            selected |= groups[name]
        elif name in cases:
            selected[name] = cases[name]
        else:
            listing = "".join(f"\n  {group}: {', '.join(members)}" for group, members in groups.items())
            raise Failure(f"unknown case {name}; the groups and their cases are{listing}")
    return selected or cases


def load(group: str) -> dict[str, Scenario]:
    members = vars(importlib.import_module(f"{__name__}.{group}"))
    return {
        name.removeprefix("case_").replace("_", "-"): member
        for name, member in members.items()
        if name.startswith("case_")
    }
