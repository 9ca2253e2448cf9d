"""Runs a Celery application on a mesh, in place of its broker, its workers and beat.

Set `broker_transport = "coflux.celery:Transport"` in Celery's configuration. Importing this package
does not import Celery.
"""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux.celery._transport import Transport as Transport


def setup() -> None:
    """Loads the application that CELERY_APP names, and serves its tasks and its schedule.

    Name it in pyproject.toml, as `setup = "coflux.celery:setup"` under `[tool.coflux]`. It also sets
    up Django, if the application uses it.
    """
    from coflux.celery import _setup

    _setup.run()


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name == "Transport":
            from coflux.celery._transport import Transport

            return Transport
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
