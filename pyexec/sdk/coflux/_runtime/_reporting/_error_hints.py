"""Hints for common errors: relative paths, files missing from a deployment, undeclared secrets."""

from __future__ import annotations

import os

from coflux import _errors
from coflux._runtime._filesystem import _missing_paths
from coflux._runtime._importing import _loader

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any


# Temporary directories, which are local to each machine.
_TEMP_DIRECTORIES = ("/tmp/", "/var/tmp/")

_PASS_FILE_HINT = (
    " To pass a file between tasks, return coflux.asset(path) from one and call restore() on it in"
    " the other."
)

_SETTING_HINT = (
    " To start each execution in a copy of the project, add to pyproject.toml: [tool.coflux]"
    ' working-directory = "project".'
)

# What tools probe for, without reading the project's settings from it.
_PROBED = (".", ".git", ".gitignore", ".hg", ".svn", ".venv", ".python-version", ".cache")

_SQLITE_ACCESS_ERRORS = ("unable to open database file", "attempt to write a readonly database")

_WRITE_HINT = (
    " The next deploy would also drop the files there. Write to a directory outside of the project,"
    " or to the working directory and return coflux.asset(path)."
)


def hint(exc: BaseException | None, file: str, node_dir: str) -> str:
    """Returns a hint for an error, or "".

    file is the path of the task's module, and node_dir is the node's directory.
    """
    seen: set[int] = set()
    while exc is not None and id(exc) not in seen and not isinstance(exc, _errors.ExecutionError):
        seen.add(id(exc))
        if found := for_any_code(exc):
            return found
        if isinstance(exc, ModuleNotFoundError):
            from coflux._runtime._reporting import _install_hints

            return _install_hints.hint(exc)
        if isinstance(exc, (ImportError, OSError)):
            from coflux._runtime._reporting import _install_hints

            if found := _install_hints.for_shared_library(exc):
                return found
        if type(exc) is ValueError and str(exc).startswith("Invalid backend: coflux"):
            return (
                'The joblib backend "coflux" is not registered. Call coflux.register_joblib() at the'
                " top of the module."
            )
        if type(exc).__name__ == "MissingConfigException" and not _loader.copied_project:
            return "Hydra has not found its configuration." + _SETTING_HINT
        if isinstance(exc, FileNotFoundError):
            return _missing_file_hint(exc, file, node_dir)
        if found := _for_denied_write(exc):
            return found
        if type(exc).__module__ == "sqlite3" and str(exc) == "unable to open database file":
            return (
                "A relative database path is resolved against this execution's working directory,"
                f" which {_initial_state()}." + _suggestion("jobs.db")
            )
        if _failed_on_missing_file(exc) or "No files found" in str(exc):  # DuckDB's message
            for path in _candidate_paths(
                " ".join(word for word in str(exc).split() if "." in word or os.sep in word)
            ):
                if not os.path.lexists(path) and (hint := _found_in_project(path, file, node_dir)):
                    return hint
        exc = exc.__cause__ or exc.__context__
    return ""


def _for_denied_write(exc: BaseException) -> str:
    """Like hint, for a write to deployed code that belongs to another user (--run-as)."""
    deployed = os.environ.get("COFLUX_DEPLOYED")
    if not deployed or os.access(deployed, os.W_OK):
        return ""
    deployed = os.path.realpath(deployed)
    if isinstance(exc, PermissionError):
        for name in (exc.filename2, exc.filename):
            if isinstance(name, (str, bytes, os.PathLike)):
                path = os.path.realpath(os.fsdecode(name))
                if path.startswith(deployed + os.sep):
                    return (
                        f"{os.path.relpath(path, deployed)} cannot be written, because deployed code"
                        f" is read-only on this node.{_WRITE_HINT}"
                    )
    if type(exc).__name__ == "CalledProcessError" and deployed in _subprocess_arguments(exc):
        return (
            "The program uses the directory of the deployed code, which is read-only on this node."
            f" It may have tried to write logs or results there.{_WRITE_HINT}"
        )
    if type(exc).__module__ == "sqlite3" and str(exc) in _SQLITE_ACCESS_ERRORS:
        return (
            "If the database is beside the deployed code, it cannot be written, because that"
            f" directory is read-only on this node.{_WRITE_HINT}"
        )
    return ""


def _subprocess_arguments(exc: BaseException) -> str:
    """Returns the command of a failed subprocess and its working directory, as one string."""
    text, entry = f"{getattr(exc, 'cmd', '')} {os.getcwd()}", exc.__traceback__
    while entry is not None:
        if entry.tb_frame.f_globals.get("__name__") == "subprocess":
            text += f" {entry.tb_frame.f_locals.get('kwargs', {}).get('cwd')}"
        entry = entry.tb_next
    return text


def _failed_on_missing_file(exc: BaseException) -> bool:
    """Reports whether a subprocess likely failed on a missing file: status 2 or 127, and no cd."""
    if type(exc).__name__ != "CalledProcessError":  # Click's errors have another kind of cmd
        return False
    command = getattr(exc, "cmd", "")
    text = command if isinstance(command, str) else " ".join(map(str, command))
    return getattr(exc, "returncode", 0) in (2, 127) and "cd " not in text


def for_missing_paths(missing: dict[str, bool], file: str, node_dir: str) -> str:
    """Like hint, for lookups that silently found nothing.

    missing maps each path to True if the lookup was a directory listing.
    """
    deployed = os.environ.get("COFLUX_DEPLOYED")
    for path, listed in missing.items():
        if os.path.isabs(path):
            return (
                _removed_hint(path)
                if _missing_paths.belongs_to_other_execution(path)
                else _not_deployed_hint(os.path.relpath(path, deployed))
            )
        top = path.partition(os.sep)[0]
        is_hidden = top.startswith(".") and top not in ("..", ".env")
        if top in _PROBED or is_hidden and not _is_in_project(path):
            continue
        if hint := _found_in_project(path, file, node_dir):
            return f"The task found nothing at {path}. {hint}"
        if listed and deployed and not path.startswith("."):
            return (
                f"The task found no files at {path}. {_relative_path_hint(path)}"
                f" {_not_deployed_hint(path)}"
            )
    if "." in missing and (
        found := next(filter(_has_data, (os.path.dirname(os.path.abspath(file)), node_dir)), "")
    ):
        return (
            "The task searched its working directory, which starts empty. There are files in"
            f" {found}. For files next to the module, use Path(__file__).parent.{_SETTING_HINT}"
        )
    return ""


def _has_data(folder: str) -> bool:
    """Reports whether a directory contains anything besides code."""
    return any(
        not name.startswith((".", "__")) and not name.endswith((".py", ".toml", ".lock", ".md"))
        for name in os.listdir(folder)
    )


def for_any_code(exc: BaseException | None) -> str:
    """Like hint, for the errors that do not depend on where the code's files are."""
    if exc is None:
        return ""
    if (type(exc).__module__, type(exc).__name__) == ("bdb", "BdbQuit"):
        return (
            "A node has no terminal for a debugger. 'coflux fix RUN' runs this step on your machine"
            " with the same arguments, and stops at breakpoint(). So does 'coflux dev --run'."
        )
    if type(exc) is EOFError and exc.args == ("EOF when reading a line",):
        return (
            "A node has no terminal for input(). Ask with coflux.Prompt, or pass the value as an"
            " argument."
        )
    if isinstance(exc, (AttributeError, TypeError)):
        from coflux._base._foreign_names import usage_hint

        return usage_hint(exc)
    return for_unset_variable(exc)


def for_unset_variable(exc: BaseException | None) -> str:
    """Like hint, for an environment variable that is not set."""
    if exc is None or not (name := unset_variable(exc)):
        return ""
    return (
        f"{name} is not set in the environment. If it is a secret, list it in"
        f" @task(secrets=({name!r},)). Otherwise, set it with 'coflux env set'."
    )


def unset_variable(exc: BaseException) -> str:
    """Returns the name of the unset environment variable that caused the error, or ""."""
    last = exc.__traceback__
    while last is not None and last.tb_next is not None:
        last = last.tb_next
    if last is None or last.tb_frame.f_code is not type(os.environ).__getitem__.__code__:
        return ""
    return str(exc.args[0])


def _missing_file_hint(exc: FileNotFoundError, file: str, node_dir: str) -> str:
    filename = exc.filename
    if isinstance(filename, os.PathLike):
        filename = os.fspath(filename)
    if isinstance(filename, str) and exc.filename2 is None:
        if hint := _missing_interpreter_hint(filename):
            return hint
    deployed = os.environ.get("COFLUX_DEPLOYED")
    if deployed and isinstance(filename, str) and filename.startswith(os.path.join(deployed, "")):
        if os.path.exists(filename):
            return ""
        return _not_deployed_hint(os.path.relpath(filename, deployed))
    path = os.fsdecode(filename) if isinstance(filename, (str, bytes)) else ""
    if _relative(path):
        path = ""
    if _missing_paths.belongs_to_other_execution(path):
        return _removed_hint(path)
    if path.startswith(_TEMP_DIRECTORIES):
        return f"If another task created {path}, it exists only on that task's machine.{_PASS_FILE_HINT}"
    if filename is None:  # some libraries include the path only in the message
        paths = _candidate_paths(str(exc))
    else:
        paths = [_relative(os.fsdecode(filename))] if isinstance(filename, (str, bytes)) else []
    for path in filter(None, paths):
        if hint := _found_in_project(path, file, node_dir):
            return hint
    if filename is None or not paths or not paths[0] or _is_program(exc, paths[0]):
        return ""
    if _loader.copied_project:
        advice = _PASS_FILE_HINT
        if deployed:
            advice = (
                " To read a file that Git ignores, list it in pyproject.toml: [tool.coflux]"
                f' include = ["{paths[0]}"].'
            )
        if (parent := os.path.dirname(paths[0])) and not os.path.isdir(parent):
            advice += (
                " To write the file, first create its directory:"
                f' os.makedirs("{parent}", exist_ok=True).'
            )
        return _relative_path_hint(paths[0]) + advice
    return _relative_path_hint(paths[0]) + _suggestion(paths[0])


def _missing_interpreter_hint(path: str) -> str:
    """Returns a hint if the path is a script whose interpreter does not exist, or ""."""
    if not os.path.isfile(path):
        return ""
    try:
        with open(path, "rb") as script:
            line = os.fsdecode(script.readline(256)).removesuffix("\n")
    except OSError:
        return ""
    interpreter = line[2:].replace("\t", " ").lstrip(" ").partition(" ")[0]
    if not line.startswith("#!") or os.path.exists(interpreter):
        return ""
    text = f"{os.path.basename(path)} exists, but the interpreter in its line {line!r} does not."
    if line.endswith("\r"):
        text += " The line ends with CRLF: save the file with LF line endings."
    return text


def _not_deployed_hint(path: str) -> str:
    return (
        f"The deployment does not contain {path}. Files that Git ignores are uploaded if"
        f" pyproject.toml lists them: [tool.coflux] include = [\"{path}\"]. 'coflux run' uploads"
        " only the specified file."
    )


def _removed_hint(path: str) -> str:
    return (
        f"Another execution created {path}, and its temporary files and working directory are"
        f" removed when it ends.{_PASS_FILE_HINT}"
    )


def _found_in_project(path: str, file: str, node_dir: str) -> str:
    """Returns a hint if the path exists in the project instead of the working directory, or ""."""
    folder = os.path.dirname(os.path.abspath(file))
    if _loader.copied_project and os.path.exists(os.path.join(_loader.copied_project, path)):
        return ""  # the task has removed its copy
    for location, parents in ((folder, 1), (os.path.dirname(folder), 2), (node_dir, 0)):
        found = os.path.normpath(os.path.join(location, path))
        if os.path.exists(found):
            kind = "folder" if os.path.isdir(found) else "file"
            advice = _suggestion(path, parents, found, kind)
            if not _loader.copied_project and _is_in_project(path):
                if not parents and os.environ.get("COFLUX_DEPLOYED"):
                    advice = ""  # the absolute path changes with each version
                advice += _SETTING_HINT
            return f"{_relative_path_hint(path)} The {kind} is at {found}.{advice}"
    return ""


def _is_in_project(path: str) -> bool:
    """Reports whether a relative path would exist in a copy of the project."""
    # PYTHONPATH starts with this package, followed by the project.
    search_path = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    root = os.environ.get("COFLUX_DEPLOYED") or "".join(search_path[1:2])
    return bool(root) and not path.startswith("..") and os.path.exists(os.path.join(root, path))


def _candidate_paths(text: str) -> list[str]:
    """Returns the possible relative paths in a message. A glob is reduced to its base directory."""
    found = []
    for word in text.split():
        path = _relative(word.strip("'\"`,:;()[]").rstrip("."))
        while any(char in path for char in "*?["):
            path = os.path.dirname(path)
        found.append(path)
    return [path for path in found if path]


def _relative(path: str) -> str:
    """Returns the path relative to the working directory, or "" if it is outside of it."""
    if not os.path.isabs(path):
        return path
    try:
        cwd_prefix = os.path.join(os.getcwd(), "")
    except OSError:
        return ""
    return path[len(cwd_prefix) :] if path.startswith(cwd_prefix) else ""


def _is_program(exc: BaseException, path: str) -> bool:
    """Reports whether the path is a program name that was searched for in PATH."""
    last: Any = exc.__traceback__
    while last is not None and last.tb_next is not None:
        last = last.tb_next
    return (
        os.sep not in path
        and last is not None
        and last.tb_frame.f_globals.get("__name__") in ("subprocess", "os")
    )


def _relative_path_hint(path: str) -> str:
    return (
        f'Relative paths such as "{path}" are resolved against this execution\'s working'
        f" directory, which {_initial_state()}."
    )


def _initial_state() -> str:
    return "is a new copy of the project" if _loader.copied_project else "starts empty"


def _suggestion(path: str, parents: int = 1, found: str = "", kind: str = "file") -> str:
    if parents:
        location = "next to the module" if parents == 1 else "in the parent of the module's folder"
        return (
            f" For a {kind} {location}, use Path(__file__).{'parent.' * (parents - 1)}parent /"
            f' "{path}".'
        )
    return f' Use "{found}".'
