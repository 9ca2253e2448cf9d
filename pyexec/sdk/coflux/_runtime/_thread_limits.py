"""Has libraries compute with as many threads as a task needs processors. Each would start one for every processor of the machine otherwise.

Libraries that are imported later, and sub-processes, read variables. Those that are there already have functions for it.
"""

from __future__ import annotations

import os

from coflux._runtime import _clone

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_VARIABLE = "OMP_NUM_THREADS"  # which OpenBLAS, MKL, NumExpr and PyTorch read, too
_OTHERS = ("POLARS_MAX_THREADS", "RAYON_NUM_THREADS", "LOKY_MAX_CPU_COUNT")  # the last one is joblib's

_LIBRARIES = ("libgomp", "libomp", "libiomp", "libopenblas", "libscipy_openblas", "libmkl_rt")

# What gives the number of threads, and what sets it. Copies of OpenBLAS in wheels have names of their own.
_FUNCTIONS = [("omp_get_max_threads", "omp_set_num_threads"), ("MKL_Get_Max_Threads", "MKL_Set_Num_Threads")] + [
    (f"{first}openblas_get_num_threads{last}", f"{first}openblas_set_num_threads{last}") for first in ("", "scipy_") for last in ("", "64_")
]


def apply(processors: float) -> None:
    """Changes nothing for the libraries whose variable is set."""
    threads = max(1, -int(-processors // 1))
    for variable in _OTHERS:
        os.environ.setdefault(variable, str(threads))
    if _VARIABLE in os.environ:
        return
    os.environ[_VARIABLE] = str(threads)
    for path in _clone.libraries():
        if not os.path.basename(path).startswith(_LIBRARIES):
            continue
        library = _loaded(path)
        for get, put in _FUNCTIONS:
            if hasattr(library, get) and hasattr(library, put) and getattr(library, get)() > threads:
                getattr(library, put)(threads)


def _loaded(path: str) -> Any:
    """The library as it is in memory. An installation may have moved, replaced or removed its file since."""
    import ctypes

    path = path.removesuffix(" (deleted)")
    for name in (path, os.path.basename(path)):
        try:
            return ctypes.CDLL(name, os.RTLD_NOLOAD)
        except OSError:
            pass
    return None
