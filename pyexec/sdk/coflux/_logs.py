"""Structured logging from an execution."""

from __future__ import annotations

from coflux._execution import _context


def log_debug(template: str | None = None, **values: object) -> None:
    """Logs a debug message. It takes the same arguments as log_info().

    template: the message, with `{name}` placeholders for the values.
    """
    _context.logger().log(0, template, values)


def log_info(template: str | None = None, **values: object) -> None:
    """Logs a message: `log_info("sent {count} orders", count=7)`.

    Values without a placeholder are appended.

    template: the message, with `{name}` placeholders for the values.
    """
    _context.logger().log(2, template, values)


def log_warning(template: str | None = None, **values: object) -> None:
    """Logs a warning. It takes the same arguments as log_info().

    template: the message, with `{name}` placeholders for the values.
    """
    _context.logger().log(4, template, values)


def log_error(template: str | None = None, **values: object) -> None:
    """Logs an error. It takes the same arguments as log_info(). The execution continues.

    template: the message, with `{name}` placeholders for the values.
    """
    _context.logger().log(5, template, values)
