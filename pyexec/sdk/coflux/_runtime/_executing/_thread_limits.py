"""Limits the thread pools of numeric libraries to the task's CPUs, instead of the machine's.

Subprocesses and libraries that are imported later read environment variables. Libraries that are
already loaded are configured through their API.
"""

from __future__ import annotations

import os

from coflux._base import _platform

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_VARIABLE = "OMP_NUM_THREADS"  # also read by OpenBLAS, MKL, NumExpr and PyTorch
# LOKY_MAX_CPU_COUNT is read by joblib.
_OTHER_VARIABLES = ("POLARS_MAX_THREADS", "RAYON_NUM_THREADS", "LOKY_MAX_CPU_COUNT")

# Variables that take precedence over _VARIABLE, with a substring of their library's function names.
_OVERRIDES = {
    "OPENBLAS_NUM_THREADS": "openblas",
    "GOTO_NUM_THREADS": "openblas",
    "MKL_NUM_THREADS": "MKL",
}

_LIBRARIES = ("libgomp", "libomp", "libiomp", "libopenblas", "libscipy_openblas", "libmkl_rt")

# Getters and setters of the thread count. Copies of OpenBLAS in wheels have prefixed names.
_FUNCTIONS = [
    ("omp_get_max_threads", "omp_set_num_threads"),
    ("MKL_Get_Max_Threads", "MKL_Set_Num_Threads"),
] + [
    (f"{prefix}openblas_get_num_threads{suffix}", f"{prefix}openblas_set_num_threads{suffix}")
    for prefix in ("", "scipy_")
    for suffix in ("", "64_")
]


def apply(cpus: float) -> None:
    """Limits the thread pools, except for libraries whose variable is already set."""
    threads = max(1, -int(-cpus // 1))
    for variable in _OTHER_VARIABLES + _platform.THREAD_VARIABLES:
        os.environ.setdefault(variable, str(threads))
    if _VARIABLE in os.environ:
        return
    os.environ[_VARIABLE] = str(threads)
    for path in _platform.loaded_libraries():
        if not os.path.basename(path).startswith(_LIBRARIES):
            continue
        library = _open_loaded_library(path)
        for getter, setter in _FUNCTIONS:
            if any(part in getter and os.environ.get(name) for name, part in _OVERRIDES.items()):
                continue
            if (
                hasattr(library, getter)
                and hasattr(library, setter)
                and getattr(library, getter)() > threads
            ):
                getattr(library, setter)(threads)


def _open_loaded_library(path: str) -> Any:
    """Returns a handle to a loaded library, even if its file has since been moved or removed."""
    import ctypes

    path = path.removesuffix(" (deleted)")
    for name in (path, os.path.basename(path)):
        try:
            return ctypes.CDLL(name, os.RTLD_NOLOAD)
        except OSError:
            pass
    return None
