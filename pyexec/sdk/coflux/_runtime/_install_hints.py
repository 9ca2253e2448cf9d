"""Says how to get a package that the interpreter does not have."""

from __future__ import annotations

import os
import sys

# Packages whose modules have other names.
_NAMES = {
    "bs4": "beautifulsoup4", "cv2": "opencv-python", "dateutil": "python-dateutil", "dotenv": "python-dotenv", "PIL": "pillow",
    "serial": "pyserial", "skimage": "scikit-image", "sklearn": "scikit-learn", "yaml": "pyyaml",
}  # fmt: skip


def hint(exc: ModuleNotFoundError) -> str:
    """What to do if the missing module belongs to a package; "" if it is part of one that is there."""
    if not exc.name or "." in exc.name:
        return ""
    package = _NAMES.get(exc.name, exc.name)
    if os.environ.get("COFLUX_DEPLOYED"):
        return (
            f"If {exc.name} is a package, name {package} in requirements.txt or pyproject.toml and deploy the project again, or, for 'coflux run', in the"
            " comment at the top of the file."
        )
    import importlib.util

    install = f"{sys.executable} -m pip install" if importlib.util.find_spec("pip") else f"uv pip install --python {sys.executable}"
    because = os.environ.get("COFLUX_PYTHON_BECAUSE")
    chosen = f", because {because}" if because else ""
    return f"Tasks run with {sys.executable}{chosen}. If {exc.name} is a package, this installs it there: {install} {package}"
