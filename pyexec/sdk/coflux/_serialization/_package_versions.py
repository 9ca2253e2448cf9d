"""Detects values pickled with another version of their package, which may load incorrectly."""

from __future__ import annotations

import os
import sys

from coflux._errors import ClassChanged

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# The packages whose values have a shape that can be compared.
_SHAPED_PACKAGES = ("numpy", "pandas", "polars", "pyarrow", "scipy")

# The version mismatches so far, with True if the major version differs.
mismatches: dict[str, bool] = {}


def provenance(value: Any) -> list[object] | None:
    """Returns a value's package, version, node and shape, or None if the package has no version."""
    item = value
    # For a collection, which may be pickled as a whole, inspect its first element.
    for _ in range(10):
        if type(item) in (list, tuple, dict) and item:
            item = next(iter(item.values() if type(item) is dict else item))
    package = str(type(item).__module__).partition(".")[0]
    version = _version(package)
    return (
        [package, version, os.environ.get("COFLUX_NODE", ""), _shape(value, package)]
        if version
        else None
    )


def read(load: Callable[[], Any], origin: list[Any], kind: str) -> Any:
    """Loads a value, and raises if a version mismatch broke it or changed its shape."""
    package, version, _, shape = origin
    try:
        value = load()
    except Exception as exc:
        if _version(package) in ("", version):
            raise
        if isinstance(exc, ClassChanged):
            raise exc.about(exc.subject, f"install {package} {version}") from None
        raise ValueError(
            f"{_describe_mismatch(origin, kind)}. {str(exc)[:1].upper()}{str(exc)[1:]}. Install the same"
            " version on both"
        ) from exc
    installed = _version(package)
    if installed in ("", version):
        return value
    text = _describe_mismatch(origin, kind)
    if shape is not None and _shape(value, package) != shape:
        raise ValueError(
            f"{text}, which cannot read it: its shape would be {_shape(value, package)}, not"
            f" {shape}. Install the same version on both"
        )
    mismatches[text] = installed.partition(".")[0] != version.partition(".")[0]
    return value


def pop_mismatches(failed: bool) -> list[str]:
    """Returns and clears the mismatches: all after a failure, otherwise only major ones."""
    messages = [text for text, is_major in mismatches.items() if is_major or failed]
    mismatches.clear()
    return messages


def _describe_mismatch(origin: list[Any], kind: str) -> str:
    package, version, node, _ = origin
    this_node = os.environ.get("COFLUX_NODE", "")
    source_node = f" on node {node}" if node else ""
    return (
        f"a {kind} was created by {package} {version}{source_node}, and"
        f" {f'node {this_node}' if this_node else 'this process'} has {package} {_version(package)}"
    )


def _version(package: str) -> str:
    if package in sys.stdlib_module_names:
        return ""
    version = getattr(sys.modules.get(package), "__version__", "")
    return version if isinstance(version, str) else ""


def _shape(value: Any, package: str) -> list[int] | None:
    try:
        shape = value.shape if package in _SHAPED_PACKAGES else None
        return [int(size) for size in shape] if isinstance(shape, tuple) else None
    except Exception:
        return None
