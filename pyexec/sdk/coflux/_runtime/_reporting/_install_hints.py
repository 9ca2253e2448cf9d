"""Hints on a missing module: how to install it, unless it is a file of the project."""

from __future__ import annotations

import os
import re
import sys

from coflux._code import _layout

# The max number of directories that are searched for a file of code that is not deployed.
MAX_DIRECTORIES = 5000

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

# The standard modules that were removed, with the minor version of the first Python without them.
_REMOVED = dict.fromkeys("asynchat asyncore distutils imp smtpd".split(), 12) | dict.fromkeys(
    "aifc audioop cgi cgitb crypt imghdr lib2to3 nntplib pipes sndhdr telnetlib uu xdrlib".split(),
    13,
)

# The errors of the dynamic loaders of glibc, and of musl and macOS.
_MISSING_LIBRARY = (
    r"(\S+): cannot open shared object file: No such file"
    r"|(?:Error loading shared library|Library not loaded:) '?([^\s:']+)"
)


def hint(exc: ModuleNotFoundError) -> str:
    """Returns how to install the missing module, or "" for a submodule of an installed package."""
    if not exc.name:
        return ""
    if type(exc).__name__ == "PackageNotFoundError":
        return (
            f"No distribution named {exc.name} is installed. A project has its own metadata if its"
            " pyproject.toml has that name, a version and a [build-system], and it runs through"
            " 'coflux deploy' or 'coflux dev'."
        )
    if cause := _for_compiled_module(exc.name):
        return cause
    if (cause := for_project_file(exc.name)) or "." in exc.name:
        return cause or _for_submodule(exc.name)
    if (removal := _REMOVED.get(exc.name)) and sys.version_info >= (3, removal):
        return (
            f"Python 3.{removal} has removed {exc.name}, and this is Python"
            f" 3.{sys.version_info.minor}. Upgrade the package that imports it, which the traceback"
            f" shows, or use Python 3.{removal - 1}: a deploy with packages selects"
            " the one in .python-version."
        )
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


def for_shared_library(exc: BaseException) -> str:
    """Returns a hint if compiled code needs a library that this machine lacks, or ""."""
    if not isinstance(exc, (ImportError, OSError)):
        return ""
    import platform

    where = f"This machine ({platform.node()})"
    if found := re.search(_MISSING_LIBRARY, str(exc)):
        return (
            f"{where} lacks the shared library {found[1] or found[2]}. Install the system package"
            " that provides it on every node and worker."
        )
    if found := re.search(r"([^\s/]+): version `(\S+)' not found", str(exc)):
        return (
            f"{where} has an older {found[1]} than the one that the code was compiled with, which"
            f" has {found[2]}. Upgrade it, or build on a machine like this one."
        )
    return ""


def _for_compiled_module(module: str) -> str:
    """Returns a hint for a module that the deploy has compiled for other nodes, or ""."""
    prefix = f"/{module.rpartition('.')[2]}."
    if not any(prefix in f"/{n}" and n.endswith(".so") for n in _layout.built.get("files", ())):
        return ""
    return (
        f"{module} was compiled for {' and '.join(_layout.built['targets'])}. Deploy the project"
        " again while this node or worker is up."
    )


def for_project_file(module: str) -> str:
    """Returns why a file of the project cannot be imported under a name, or "" if there is none."""
    top = module.partition(".")[0]
    if file := _layout.left_out.get(top):
        return (
            f"{file} is in the project, but was not sent to the nodes. 'coflux run' sends only one"
            " file, and 'coflux deploy' sends a file that Git ignores only if pyproject.toml lists"
            f' it: [tool.coflux] include = ["{file}"].'
        )
    deployed = os.environ.get("COFLUX_DEPLOYED")
    # The first entry of PYTHONPATH is this package.
    for root in [deployed] if deployed else os.environ.get("PYTHONPATH", "").split(os.pathsep)[1:]:
        if not (file := _search(root, module, not deployed)):
            continue
        if top != module:
            other = getattr(sys.modules.get(top), "__file__", None) or "another directory"
            where = "the standard library" if top in sys.stdlib_module_names else other
            return f"The project has {file}, but {top} is imported from {where}. Rename {top}."
        parts = file.removesuffix(".py").split(os.sep)
        if parts[0] == "src" and os.path.join(root, "src") in sys.path:
            del parts[0]
        remedy = "move it next to the module that imports it"
        if all(map(str.isidentifier, parts)):
            remedy = f"import it as {'.'.join(parts)}"
        if not deployed:
            remedy += ", or add its directory with --path"
        return (
            f"The project has {file}, but its directory is not on the module search path. If that"
            f" is the module, {remedy}."
        )
    return ""


def _for_submodule(module: str) -> str:
    """Returns a hint for a module that a package of the deployed project lacks, or ""."""
    package, _, name = module.rpartition(".")
    deployed = os.environ.get("COFLUX_DEPLOYED")
    if not deployed or not (directory := _search(deployed, package, False)):
        return ""
    if directory.endswith(".py"):
        return ""
    for suffix in (".c", ".cc", ".cpp", ".pyx"):
        if os.path.exists(os.path.join(deployed, directory, name + suffix)):
            return (
                f"{directory}/{name}{suffix} was not compiled. A deploy compiles the extension"
                " modules that the project's build declares, unless [tool.coflux] has packages ="
                " false, or the project's name in exclude-packages."
            )
    return (
        f"The deployment does not contain {directory}/{name}.py. If Git ignores it, list it in"
        f' pyproject.toml: [tool.coflux] include = ["{directory}/{name}.py"].'
    )


def _search(root: str, module: str, is_limited: bool) -> str:
    """Returns the relative path of a file or package under root that has a module's name, or ""."""
    for count, (directory, subdirectories, files) in enumerate(os.walk(root)):
        if is_limited and count == MAX_DIRECTORIES:
            break
        skipped = ("__pycache__", "node_modules", "site-packages", "coflux-data")
        subdirectories[:] = sorted(n for n in subdirectories if n[0] != "." and n not in skipped)
        suffix = os.sep + module.replace(".", os.sep)
        for file in files:
            path = os.path.join(directory[len(root) :] or os.sep, file)
            if path.endswith(suffix + ".py"):
                return path[1:]
            if file.endswith(".py") and (index := path.find(suffix + os.sep)) >= 0:
                return path[1 : index + len(suffix)]
    return ""
