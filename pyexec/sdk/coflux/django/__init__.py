"""The Django integration: a backend for django.tasks, and the setup function of a Django project.

Importing this package does not import Django, so settings and tasks may import it at any time.
"""

from __future__ import annotations

from coflux.django._options import options as options

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux.django._backend import Backend as Backend


def setup() -> None:
    """Sets up Django, and imports the module `tasks` of each app.

    Name it in pyproject.toml, as `setup = "coflux.django:setup"` under `[tool.coflux]`.
    """
    from coflux.django import _setup

    _setup.run()


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name == "Backend":
            from coflux.django._backend import Backend

            return Backend
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
