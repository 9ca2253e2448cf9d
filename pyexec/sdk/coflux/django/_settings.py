"""Finds a project's settings module."""

from __future__ import annotations

import importlib.util
import os
import sys
from typing import NoReturn

from django.conf import ENVIRONMENT_VARIABLE, settings
from django.core import management
from django.core.exceptions import ImproperlyConfigured


class _Reached(BaseException):
    """manage.py has prepared its process, and is about to run a command."""


def configure() -> None:
    """Sets DJANGO_SETTINGS_MODULE as manage.py does, unless there already are settings."""
    if settings.configured:
        return
    if name := os.environ.get(ENVIRONMENT_VARIABLE):
        if importlib.util.find_spec(name.partition(".")[0]) is None:
            raise ImproperlyConfigured(
                f"{ENVIRONMENT_VARIABLE} is {name}, but this project has no such module. A variable"
                " applies to all projects of a workspace, so give each Django project its own"
                " workspace, or delete the variable and let each manage.py select its settings"
            )
        return
    script = _find_script()
    _run_until_command(script)
    if not settings.configured and not os.environ.get(ENVIRONMENT_VARIABLE):
        raise _error(f"{script} does not set it")


def _find_script() -> str:
    project = os.environ.get("COFLUX_PROJECT_DIR") or os.environ.get("COFLUX_DEPLOYED")
    directories = [project, os.path.join(project, "src")] if project else [os.getcwd()]
    candidates = (os.path.join(directory, "manage.py") for directory in directories)
    scripts = [script for script in candidates if os.path.isfile(script)]
    if len(scripts) > 1:
        raise _error(f"there are two scripts, {' and '.join(scripts)}")
    if not scripts:
        raise _error(f"there is no manage.py in {directories[0]}")
    return scripts[0]


def _run_until_command(script: str) -> None:
    """Runs manage.py, which may compute the name, read a .env file or extend sys.path."""

    def stop(utility: object) -> NoReturn:
        raise _Reached

    if os.path.dirname(script) not in sys.path:
        sys.path.insert(0, os.path.dirname(script))
    with open(script, "rb") as file:
        code = compile(file.read(), script, "exec", dont_inherit=True)
    execute, arguments = management.ManagementUtility.execute, sys.argv[:]
    management.ManagementUtility.execute, sys.argv[:] = stop, [script, "check"]
    try:
        exec(code, {"__name__": "__main__", "__file__": script})
    except _Reached:
        pass
    except SystemExit as exc:
        raise _error(f"{script} exits with {exc.code!r} before it runs a command") from None
    finally:
        management.ManagementUtility.execute, sys.argv[:] = execute, arguments


def _error(problem: str) -> Exception:
    error: Exception = ImproperlyConfigured(
        f"{ENVIRONMENT_VARIABLE} is not set, and {problem}. Set it with 'coflux env set"
        f" {ENVIRONMENT_VARIABLE} mysite.settings'"
    )
    return error
