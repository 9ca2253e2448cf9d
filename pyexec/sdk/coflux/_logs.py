"""Structured logging from an execution."""

from __future__ import annotations

from coflux import _context


def log_debug(template: str | None = None, **values: object) -> None:
    """Logs a message for developers. Its arguments are those of log_info().

    template: the text, with `{name}` where a value belongs.
    """
    _context.logger().log(0, template, values)


def log_info(template: str | None = None, **values: object) -> None:
    """Logs a message: `log_info("sent {count} orders", count=7)`.

    Values without a placeholder are appended.

    template: the text, with `{name}` where a value belongs.
    """
    _context.logger().log(2, template, values)


def log_warning(template: str | None = None, **values: object) -> None:
    """Logs a warning. Its arguments are those of log_info().

    template: the text, with `{name}` where a value belongs.
    """
    _context.logger().log(4, template, values)


def log_error(template: str | None = None, **values: object) -> None:
    """Logs an error. Its arguments are those of log_info(). The execution continues.

    template: the text, with `{name}` where a value belongs.
    """
    _context.logger().log(5, template, values)
