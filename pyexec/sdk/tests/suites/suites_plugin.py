"""Runs the test suites of CPython and joblib against real nodes. .ci/suites loads this plugin.

The tests stay in their installed packages. Of joblib's, it selects those that name the backend
"loky", and replaces that name.
"""

from __future__ import annotations

import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from multiprocessing.managers import BaseProxy
from types import CodeType
from typing import Any

import joblib.parallel
import pytest
from harness import SDK, Mesh

import coflux

_INTERNALS = "it inspects loky's own classes or processes"
_MEMMAP = "loky passes arrays as numpy.memmap files in a local directory"
_THREADS = "it expects thread limits derived from the client's CPUs or environment"

# The tests that cannot apply, with the reason. A * in a name matches any text.
NOT_APPLICABLE = {
    "test_error_capture[*": _INTERNALS,
    "test_backend_hinting_and_constraints[*": _INTERNALS,
    "test_auto_memmap_on_arrays_from_generator[*": _MEMMAP,
    "test_memmapping_leaks[*": _MEMMAP,
    "test_threadpool_limitation_in_child_loky[*": _THREADS,
    "test_threadpool_limitation_in_child_context[*-None]": _THREADS,
    "test_threadpool_limitation_in_child_override[*": _THREADS,
    "test_nested_parallel_warnings[*-True]": "it expects warnings about nesting local processes",
    "test_multiple_generator_call_separated_gc[*": "it expects the error of loky's global pool",
    "test_initializer_reused[*": "each call of Parallel is a pool with its own initialized processes",
    "test_parallel_byteorder_corruption[*->]": (
        "small arrays arrive equal but in native byte order, as with ProcessPoolExecutor: keys"
        " depend on their pickle protocol"
    ),
}

# Fewer passes than this mean that the selection is broken.
MIN_PASSED = {"cpython_executor": 25, "test_parallel": 140}

_passed: Counter[str] = Counter()


def _swap(value: Any) -> Any:
    """Returns a test's parameter or code with our backend in place of loky."""
    if isinstance(value, CodeType):
        return value.replace(co_consts=_swap(value.co_consts))
    if type(value) is tuple:
        return tuple(map(_swap, value))
    if isinstance(value, joblib.parallel.LokyBackend):
        return joblib.parallel.BACKENDS["coflux"]()
    return "coflux" if type(value) is str and value == "loky" else value


def _use_our_backend(items: list[Any]) -> list[Any]:
    """Returns those of joblib's tests that have used loky."""
    changed, selected = set(), []
    for function in {item.function for item in items}:
        if (code := _swap(function.__code__)) != function.__code__:
            function.__code__ = code
            changed.add(function)
    for item in items:
        parameters = item.callspec.params if hasattr(item, "callspec") else {}
        backends = {name: value for name, value in parameters.items() if "backend" in name}
        swapped = {name: _swap(value) for name, value in backends.items()}
        parameters.update(swapped)
        if swapped != backends or item.function in changed and not backends:
            selected.append(item)
    return selected


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[Any]) -> None:
    coflux.register_joblib()
    theirs = [item for item in items if item.path.stem == "test_parallel"]
    items[:] = [item for item in items if item not in theirs] + _use_our_backend(theirs)
    for pattern, reason in NOT_APPLICABLE.items():
        regex = ".*".join(map(re.escape, pattern.split("*")))
        matches = [item for item in items if re.fullmatch(regex, item.name)]
        if not matches:
            raise pytest.UsageError(f"NOT_APPLICABLE lists {pattern}, which does not exist")
        for item in matches:
            item.add_marker(pytest.mark.skip(reason))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Any:
    report = yield
    _passed[item.path.stem] += report.when == "call" and report.passed
    return report


def pytest_sessionfinish(session: pytest.Session) -> None:
    for suite, minimum in MIN_PASSED.items():
        print(f"\n{suite}: {_passed[suite]} passed", end="")
        if _passed[suite] < minimum and not session.config.option.keyword:
            print(f", but at least {minimum} should have", end="")
            session.exitstatus = pytest.ExitCode.TESTS_FAILED


def _reduce_with_key(proxy: Any, reduce: Any = BaseProxy.__reduce__) -> Any:
    """Pickles a proxy of a Manager with its key, which only child processes would inherit."""
    rebuild, (*arguments, options) = reduce(proxy)
    return rebuild, (*arguments, {**options, "authkey": bytes(proxy._authkey)})


@pytest.fixture(scope="session", autouse=True)
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    site = tmp_path_factory.mktemp("site")  # for the scripts that joblib's tests run
    (site / "sitecustomize.py").write_text("import coflux\ncoflux.register_joblib()\n")
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.add_nodes(2, sys.executable, ["--resource=cpu=4"])
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("COFLUX_HOST", mesh.host)
            patch.setenv("PYTHONPATH", os.pathsep.join((str(site), str(SDK))))
            patch.setattr(BaseProxy, "__reduce__", _reduce_with_key)
            yield mesh
    finally:
        mesh.stop()
