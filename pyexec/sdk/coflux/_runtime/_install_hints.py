"""Hints on how to install a missing package."""

from __future__ import annotations

import os
import sys

# Distribution names that differ from the module name.
_NAMES = {
    "bs4": "beautifulsoup4",
    "cv2": "opencv-python",
    "dateutil": "python-dateutil",
    "dotenv": "python-dotenv",
    "PIL": "pillow",
    "serial": "pyserial",
    "skimage": "scikit-image",
    "sklearn": "scikit-learn",
    "yaml": "pyyaml",
}


def hint(exc: ModuleNotFoundError) -> str:
    """Returns how to install the missing module, or "" for a submodule of an installed package."""
    if not exc.name or "." in exc.name:
        return ""
    package = _NAMES.get(exc.name, exc.name)
    if os.environ.get("COFLUX_DEPLOYED"):
        return (
            f"If {exc.name} is a package, list {package} in requirements.txt or pyproject.toml and"
            " deploy the project again, or, for 'coflux run', in the comment at the top of the"
            " file."
        )
    import importlib.util

    install = (
        f"{sys.executable} -m pip install"
        if importlib.util.find_spec("pip")
        else f"uv pip install --python {sys.executable}"
    )
    reason = os.environ.get("COFLUX_PYTHON_REASON")
    explanation = f", because {reason}" if reason else ""
    return (
        f"Tasks run with {sys.executable}{explanation}. If {exc.name} is a package, install it there"
        f" with: {install} {package}"
    )
