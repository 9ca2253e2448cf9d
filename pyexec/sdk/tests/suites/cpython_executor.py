"""CPython's generic tests of executors, applied to coflux.Executor. .ci/suites runs them."""

import importlib
import multiprocessing
from types import ModuleType
from typing import Any

from harness import SDK

import coflux

PACKAGE = "test.test_concurrent_futures"

# CPython's mixins, with their modules. Older versions have them all in one.
MIXINS = {
    "ExecutorTest": "executor",
    "WaitTests": "test_wait",
    "AsCompletedTests": "test_as_completed",
    "ExecutorShutdownTest": "test_shutdown",
    "InitializerMixin": "test_init",
    "FailingInitializerMixin": "test_init",
}

# Some tests run a script that imports the executor from concurrent.futures, by name.
PRELUDE = (
    f"import concurrent.futures, sys; sys.path.insert(0, {str(SDK)!r}); import coflux;"
    " concurrent.futures.Executor = coflux.Executor\n"
)


def load(name: str) -> ModuleType:
    package = importlib.import_module(PACKAGE)
    return importlib.import_module(f"{PACKAGE}.{name}") if hasattr(package, "__path__") else package


def define_tests() -> None:
    util = load("util")
    shutdown: Any = load("test_shutdown")
    run_python = shutdown.assert_python_ok
    shutdown.assert_python_ok = lambda flag, script: run_python(flag, PRELUDE + script)

    class CofluxMixin(util.ExecutorMixin):
        executor_type = coflux.Executor

        def create_event(self) -> Any:  # Python 3.13.1 and later
            manager = multiprocessing.Manager()
            self.addCleanup(manager.shutdown)
            return manager.Event()

    for name, module in MIXINS.items():
        bases = getattr(load(module), name), CofluxMixin, util.BaseTestCase
        globals()[name] = type(name, bases, {"__module__": __name__})


define_tests()
