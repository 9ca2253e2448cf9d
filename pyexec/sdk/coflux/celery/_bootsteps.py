"""Runs the bootsteps that only have a constructor, which typically connects signals."""

from __future__ import annotations

from typing import Any

from celery import bootsteps
from kombu.utils.imports import symbol_by_name

# What a worker calls after the constructor.
_HOOKS = "include create start stop close terminate shutdown register_with_event_loop".split()

_constructed: list[object] = []  # signals refer to their receivers weakly


def construct(worker: Any) -> list[str]:
    """Constructs the steps that need no real worker, and returns warnings about the others."""
    warnings = []
    for blueprint, steps in list(worker.app.steps.items()):
        for step in sorted(map(symbol_by_name, steps), key=str):
            problem = "needs Celery's worker"
            if blueprint == "worker" and _has_only_constructor(step):
                try:
                    _constructed.append(step(worker))
                    continue
                except Exception as exc:
                    problem = f"has raised {exc!r}"
            warnings.append(
                f"nodes do not run the bootstep {step}, which {problem}: use worker_process_init"
            )
    return warnings


def _has_only_constructor(step: type[Any]) -> bool:
    own = [base for base in step.__mro__ if base not in (bootsteps.Step, bootsteps.StartStopStep)]
    return not step.requires and not any(hook in vars(base) for base in own for hook in _HOOKS)
