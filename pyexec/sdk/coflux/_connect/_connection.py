"""connect(): makes calls of tasks and workflows outside of a run execute on a mesh."""

from __future__ import annotations

import html
import importlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

from coflux import _plain_calls
from coflux._client._client import Client
from coflux._code import _import_hooks
from coflux._connect import _link
from coflux._definitions import _arguments
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._options import Tags

_joblib_hook_installed = False


def connect(
    mesh: str | Sequence[str] | Client | None = None,
    *,
    deployment: str | None = None,
    requires: Tags | None = None,
    progress: bool = True,
) -> Connection:
    """Runs this program's calls of tasks and workflows on a mesh, instead of in this process.

        with coflux.connect():        # or coflux.connect() once, at the top of a notebook
            scores = score.map(grid)

    Each call is sent with its code: the functions and classes of the notebook or script, the
    globals that they use, and the project's local modules. This requires the cloudpickle package
    on this machine, the same Python version as on the nodes, and a token that may deploy.

    It applies to all threads, and also registers the joblib backend "coflux". In code that a node
    runs or imports, it does only that.

    A notebook cell shows a task's `tqdm` progress bars, the figures of `plt.show()`, and what it
    passes to `display()`, except for widgets. Images are stored as assets of the step.

    mesh: the URL of one or more nodes, or a Client, whose workspace, token, priority and labels
        apply. By default, the mesh that Client() finds.
    deployment: the name of the deployment whose packages the calls use. By default, they use the
        packages that are installed on the nodes.
    requires: the tags that the nodes must provide, as in `@task`.
    progress: whether long maps show a progress bar.
    """
    global _joblib_hook_installed
    if _link.is_on_node():
        _plain_calls.register_joblib_on_import()
        return Connection(None)
    client = mesh if isinstance(mesh, Client) else Client(mesh)
    tags = _arguments.parse("requires", requires)
    link = _link.Link(client, deployment, progress, tags)
    connection = Connection(link)
    if not _joblib_hook_installed:  # joblib is slow to import, and most programs do not need it
        _joblib_hook_installed = True
        _import_hooks.Watcher(("joblib",), lambda *_: register_joblib())
    return connection


class Connection:
    """The connection that connect() returns.

    At the end of a `with` block, it waits for the outstanding calls. After an exception, it cancels
    them.
    """

    def __init__(self, link: _link.Link | None) -> None:
        self._link, self._previous = link, _context.connection
        if link is not None:
            _context.connection = link

    @property
    def _closed(self) -> bool:
        return self._link is not None and self._link.is_closed

    @property
    def run_id(self) -> str | None:
        """The id of the run that has the latest calls, or None before the first call."""
        return self._link.dispatcher.run or None if self._link else None

    def close(self, cancel: bool = False) -> None:
        """Waits for the outstanding calls, and makes later calls run in this process again.

        cancel: whether to cancel the outstanding calls instead.
        """
        if self._link is not None:
            if _context.connection is self._link:
                _context.connection = None
            self._link.is_closed = True
            self._link.dispatcher.finish(cancel)

    def __enter__(self) -> Connection:
        if self._closed:
            raise RuntimeError("the connection is closed: call coflux.connect() again")
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        is_current = self._link is not None and _context.connection is self._link
        try:
            self.close(cancel=error_type is not None)
        finally:
            if is_current and not getattr(self._previous, "is_closed", False):
                _context.connection = self._previous

    def __repr__(self) -> str:
        if self._link is None:
            return "<Connection on a node>"
        return f"<Connection {self._describe(self._link.dispatcher.client._mesh.url)}>"

    def _repr_html_(self) -> str | None:
        if self._link is None:
            return None
        url = html.escape(self._link.dispatcher.client._mesh.url)
        return "Connection " + self._describe(f'<a href="{url}" target="_blank">{url}</a>')

    def _describe(self, url: str) -> str:
        assert self._link is not None
        nodes, slots = len(self._link.nodes), self._link.slots
        size = f"{nodes} node{'s' * (nodes != 1)}, {slots} slot{'s' * (slots != 1)}"
        return f"to {url}: {'closed' if self._closed else size}"


def register_joblib() -> None:
    """Registers the joblib backend "coflux", without changing where tasks run.

        with joblib.parallel_config(backend="coflux"):
            search.fit(X, y)

    The backend uses the mesh and the settings of connect(), or else the mesh that Client() finds.
    `parallel_config` also accepts the keyword arguments of Executor, such as `needs` and
    `deployment`. Outside of a run, each call needs one CPU by default.

    `n_jobs=-1` or `None` uses the whole mesh, while `n_jobs=1` and `require="sharedmem"` run on
    your machine. `inner_max_num_threads=4` means `needs={"cpu": 4}`.
    """
    from coflux._connect import _joblib

    importlib.import_module("joblib").register_parallel_backend("coflux", _joblib.CofluxBackend)
