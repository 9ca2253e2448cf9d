"""Captures what a task shows with plt.show(), Figure.show() and IPython's display().

Images become assets of the execution. If a notebook has sent the code, the log line also has all
representations of the object, which _connect/_console.py shows in the cell. The hooks are installed
when user code imports the libraries.
"""

from __future__ import annotations

import builtins
import os
import sys
from types import SimpleNamespace

from coflux._base import _json
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._execution._interfaces import Logger, Values


MAX_TEXT = 65536  # characters of an object's plain text

_FORMATS = {
    "html": "text/html", "markdown": "text/markdown", "latex": "text/latex",
    "json": "application/json", "svg": "image/svg+xml", "png": "image/png", "jpeg": "image/jpeg",
}  # fmt: skip
_EXTENSIONS = {"image/png": "png", "image/jpeg": "jpg", "image/svg+xml": "svg"}
_FILE_BACKENDS = ("agg", "cairo", "pdf", "pgf", "ps", "svg", "template")

for_notebook = False  # whether a notebook has sent the current call
_is_sent = False


def start_sent_call(from_notebook: bool) -> None:
    """Prepares for a call of sent code, which must not see the figures of the previous one."""
    global for_notebook, _is_sent
    for_notebook, _is_sent = from_notebook, True
    if from_notebook:
        vars(builtins).setdefault("display", display)  # as in IPython
    if figures := _open_figures():
        _close(figures)


def install(name: str, module: Any) -> None:
    """Replaces the functions of a module that has just been imported."""
    if name == "matplotlib.figure":
        _replace(module.Figure, "show", _show_figure)
    elif name == "matplotlib.pyplot":
        _replace(module, "show", _show_all)
        for function in ("gca", "subplot", "axes"):
            _replace(module, function, _draw)
    else:
        _replace(module, "display", _ipython_display)


def _replace(owner: Any, name: str, replacement: Any) -> None:
    """Makes a function call replacement(original, ...) during executions."""
    import functools

    if (original := getattr(owner, name, None)) is None:
        return

    @functools.wraps(original)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        context = _context.entered()
        if context is None or not context.link.is_connected():
            return original(*args, **kwargs)
        return replacement(original, *args, **kwargs)

    setattr(owner, name, wrapper)


def _open_figures() -> list[Any]:
    if (helpers := sys.modules.get("matplotlib._pylab_helpers")) is None:
        return []
    managers = sorted(helpers.Gcf.get_all_fig_managers(), key=lambda manager: manager.num)
    return [manager.canvas.figure for manager in managers]


def _close(figures: list[Any]) -> None:
    for figure in figures:
        sys.modules["matplotlib._pylab_helpers"].Gcf.destroy_fig(figure)


def _close_shown() -> None:
    """Closes figures as show() does in a notebook, but late enough for a savefig() after it."""
    if _is_sent:
        _close([figure for figure in _open_figures() if vars(figure).pop("_coflux_shown", False)])


def _draw(original: Any, *args: Any, **kwargs: Any) -> Any:
    _close_shown()
    return original(*args, **kwargs)


def _has_own_display() -> bool:
    """Reports whether deployed code has a backend that shows figures itself."""
    return not _is_sent and sys.modules["matplotlib"].get_backend().lower() not in _FILE_BACKENDS


def _show_all(original: Any, *args: Any, **kwargs: Any) -> Any:
    if _has_own_display():
        return original(*args, **kwargs)
    _close_shown()
    for figure in _open_figures():
        if figure.stale or "_coflux_shown" not in vars(figure):
            _show(figure)
            figure.stale, figure._coflux_shown = False, True
    return None


def _show_figure(original: Any, figure: Any, *args: Any, **kwargs: Any) -> Any:
    return original(figure, *args, **kwargs) if _has_own_display() else _show(figure)


def _ipython_display(original: Any, *objects: Any, **options: Any) -> Any:
    shells = sys.modules.get("IPython.core.interactiveshell")
    if shells is not None and shells.InteractiveShell.initialized():
        return original(*objects, **options)
    return display(*objects, **options)


def display(*objects: Any, raw: bool = False, display_id: object = None, **_: Any) -> Any:
    """Shows objects like IPython's display(). A log only grows, so an update is shown below."""
    context = _context.entered()
    is_rich = for_notebook or raw or any(map(_is_image, objects))
    if not is_rich or context is None or not context.link.is_connected():
        print(*objects)
    else:
        for obj in objects:
            _show(obj, raw)
    return (
        SimpleNamespace(display_id=display_id, display=display, update=display)
        if display_id
        else None
    )


def _is_image(obj: object) -> bool:
    return _is_figure(obj) or any(hasattr(type(obj), f"_repr_{name}_") for name in ("png", "svg"))


def _is_figure(obj: object) -> bool:
    return isinstance(obj, getattr(sys.modules.get("matplotlib.figure"), "Figure", ()))


def _show(obj: Any, raw: bool = False) -> None:
    """Logs an object. A failure is a warning, because the task's result does not depend on it."""
    logger = _context.logger() if _context.active() else _context.local()
    try:
        _log(logger, dict(obj) if raw else _representations(obj))
    except Exception as exc:
        logger.log(4, f"cannot show the {type(obj).__name__}: {type(exc).__name__}: {exc}", {})


def _representations(obj: Any) -> dict[str, Any]:
    """Returns the data of an object by media type, following IPython's protocol."""
    bundle: dict[str, Any] = {"text/plain": repr(obj)}
    if _is_figure(obj):
        import io

        obj.savefig(out := io.BytesIO(), format="png", bbox_inches="tight")
        return {**bundle, "image/png": out.getvalue()}

    def call(method: str, **options: None) -> Any:
        try:
            data = getattr(obj, method)(**options) if hasattr(type(obj), method) else None
        except NotImplementedError:
            return None
        return data[0] if isinstance(data, tuple) else data  # the rest is metadata

    for name, media_type in _FORMATS.items():
        if (data := call(f"_repr_{name}_")) is not None:
            bundle[media_type] = data
    return {**bundle, **(call("_repr_mimebundle_", include=None, exclude=None) or {})}


def _log(logger: Logger, bundle: dict[str, Any]) -> None:
    text, blobs = str(bundle.get("text/plain", ""))[:MAX_TEXT], {}
    bundle["text/plain"] = text
    for media_type in _EXTENSIONS:
        if media_type in bundle:
            asset, blobs[media_type] = _store(
                _context.execution().values, media_type, bundle.pop(media_type)
            )
            text += f" is stored as an asset: coflux assets download {asset}"
    values: dict[str, object] = {}
    if for_notebook and (blobs or len(bundle) > 1):
        values["coflux_display"] = _json.dumps({"data": bundle, "blobs": blobs}).decode()
    logger.log(1 if values or not blobs else 2, text, values)


def _store(values: Values, media_type: str, data: str | bytes) -> tuple[str, str]:
    """Stores an image, and returns the id of its asset and the key of its blob."""
    import binascii

    from coflux import _assets
    from coflux._base import _wire

    if isinstance(data, str):
        data = data.encode() if media_type == "image/svg+xml" else binascii.a2b_base64(data)
    name = f"figure.{_EXTENSIONS[media_type]}"
    path = _wire.write_file(data, values.directory, ".figure")
    try:
        return _assets.asset({name: path}, name=name).id, _wire.sha256(data)
    finally:
        os.unlink(path)
