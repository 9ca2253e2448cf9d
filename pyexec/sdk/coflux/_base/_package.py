"""The location of this package, and the former locations of names that have moved."""

import os

# The directory of the package, with a trailing separator.
ROOT = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "")
_STDLIB_DIR = os.path.join(os.path.dirname(os.__file__), "")

# The environment variable that is set while stored code or a stored run needs _legacy/defaults.py.
OLD_DEFAULTS = "COFLUX_OLD_DEFAULTS"

# Stored pickles and Cache(code=True) hashes contain qualified names. For names that have moved
# since version 0.1.0, this maps (former module, top-level name) to the current module.
MOVED = {
    ("coflux._client", "Client"): "coflux._client._client",
    ("coflux._runs", "Run"): "coflux._client._runs",
    ("coflux._mesh", "Refusal"): "coflux._client._transport",
    ("coflux._output", "Output"): "coflux._runtime._monitoring._output",
    ("coflux._seeds", "Seeds"): "coflux._runtime._importing._seeds",
    ("coflux._script", "load"): "coflux._runtime._importing._loader",
    ("coflux._drafts", "_present"): "coflux._runtime._write_guard",
}
_FORMER = {(current, name): former for (former, name), current in MOVED.items()}


def stable_name(module: str, qualname: str) -> str:
    """Returns the qualified name under which a code hash has always had a class or function."""
    if former := _FORMER.get((module, qualname.partition(".")[0])):
        return f"{former}.{qualname}"
    if str(module).startswith("coflux._runtime."):  # a user's global may be one of its patches
        module = "coflux._runtime." + module.rpartition(".")[2]
    return f"{module}.{qualname}"


def is_user_code(file: str) -> bool:
    if not file or file.startswith(("<", ROOT)):
        return False
    installed = f"{os.sep}site-packages{os.sep}" in file or f"{os.sep}dist-packages{os.sep}" in file
    return not installed and not file.startswith(_STDLIB_DIR)
