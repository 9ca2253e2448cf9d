"""Detects a served module that cannot be imported, because Python has another one of its name."""

from __future__ import annotations

import os
import sys

from coflux._errors import CofluxError


class NameTaken(CofluxError):
    """The name of a project's module belongs to a module that Python imports instead."""


def check(name: str, reserved: set[str]) -> None:
    """Runs after an import, or its failure. reserved has the modules that precede the project's."""
    top = name.partition(".")[0]
    is_standard = top in sys.stdlib_module_names
    if top not in sys.modules or not (is_standard or top in reserved):
        return
    module = sys.modules[top]
    loaded = [getattr(module, "__file__", None) or "", *getattr(module, "__path__", ())]
    roots = filter(None, os.environ.get("COFLUX_CODE_ROOTS", "").split(os.pathsep))
    paths = [os.path.join(root, entry) for root in roots for entry in (f"{top}.py", top)]
    own = [path for path in paths if os.path.exists(path)]
    if own and {*map(os.path.realpath, own)}.isdisjoint(map(os.path.realpath, loaded)):
        owner = "Python's standard library" if is_standard else "another module"
        entry = os.path.basename(own[0])
        raise NameTaken(
            f"the name {top} is taken by {owner}, which is imported instead of yours. Rename"
            f" {entry}, for example to my_{entry}"
        ) from None
