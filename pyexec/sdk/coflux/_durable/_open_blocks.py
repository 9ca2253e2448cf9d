"""Finds the blocks that an interruption would unwind, and that a released workflow skips."""

from __future__ import annotations

import os
import sys

from coflux._durable._stack import stack
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import Any

_INTERRUPTIONS = ("BaseException", "KeyboardInterrupt", "Interrupted", "CancelledError")
# Their blocks only maintain the state of the process.
_IGNORED_PACKAGES = ("asyncio", "coflux", "concurrent", "contextlib", "selectors")


def find_open_block() -> str:
    """Returns the file and line of a wait inside a block that handles an interruption, or ""."""
    for frame in _waiting_frames():
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package not in _IGNORED_PACKAGES and _is_in_block(frame):
            return f"{os.path.basename(frame.f_code.co_filename)}:{frame.f_lineno}"
    return ""


def _waiting_frames() -> list[FrameType]:
    frames = stack()
    if _context.in_event_loop():
        for task in sys.modules["asyncio"].all_tasks():
            coroutine: Any = task.get_coro()
            while (frame := getattr(coroutine, "cr_frame", None)) is not None:
                frames.append(frame)
                coroutine = coroutine.cr_await
    return frames


def _is_in_block(frame: FrameType) -> bool:
    if getattr(frame.f_code, "co_exceptiontable", None) == b"":  # most functions need no parsing
        return False
    import ast

    try:
        with open(frame.f_code.co_filename, "rb") as file:
            nodes: list[Any] = [ast.parse(file.read())]
    except (OSError, SyntaxError, ValueError):
        return True  # a needless warning is better than a missing one
    line, found = frame.f_lineno, False
    while nodes:
        node = nodes.pop()
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            found = False  # the blocks around a definition do not cover its calls
        elif isinstance(node, (ast.With, ast.AsyncWith)):
            found = found or line >= node.body[0].lineno
        elif hasattr(node, "finalbody"):
            found = found or bool(node.finalbody) and line < node.finalbody[0].lineno
            caught = [ast.unparse(h.type) if h.type else "BaseException" for h in node.handlers]
            if line <= node.body[-1].end_lineno:
                found = found or any(name in text for text in caught for name in _INTERRUPTIONS)
        nodes += [
            child
            for child in ast.iter_child_nodes(node)
            if not isinstance(child, ast.stmt) or child.lineno <= line <= (child.end_lineno or line)
            if not isinstance(child, ast.expr)
        ]
    return found
