"""Warms up a fork server by running no-op executions before it forks.

CPython writes to the code that it runs: type caches, specialized bytecode, lazily bound symbols.
Pages written before the fork are shared; otherwise each executor would copy them.
"""

from __future__ import annotations

import os

from coflux import _channel, task, workflow
from coflux._base import _json
from coflux._execution import _context
from coflux._runtime._executing import _execute
from coflux._runtime._importing import _loader
from coflux._runtime._monitoring import _output
from coflux._runtime._stopping import _interrupt

# Bytecode specialization has settled after this many runs.
RUNS = 12

_loader.warmup_module = __name__


@task()
def noop(value: object) -> object:
    return value


@workflow()
def call_noop(value: object) -> object:
    return noop(value)


def _line(message: dict[str, object]) -> bytes:
    return _json.dumps(message) + b"\n"


_VALUE = {"type": "inline", "format": "json", "value": ""}


def _job(target: str) -> bytes:
    params = {
        "execution_id": "R:1:1",
        "module": __name__,
        "target": target,
        "arguments": [_VALUE],
        "working_dir": ".",
        "values_dir": "/",
        "linger_ms": 1,
    }
    return _line({"method": "execute", "params": params})


# Everything that the node would send to each of the two targets.
_TASK_INPUT = _job("noop")
_WORKFLOW_INPUT = (
    _job("call_noop")
    + _line({"id": 1, "result": {"execution_id": "R:2:1", "module": __name__, "target": "noop"}})
    + _line({"id": 2, "result": {"winner": 0, "status": "ok", "value": _VALUE}})
)


def run() -> None:
    """Runs the no-op executions.

    Afterwards, sys.stdout and sys.stderr are captured without a context.
    """
    for _ in range(RUNS):
        for messages in (_WORKFLOW_INPUT, _TASK_INPUT):
            _execute.assemble()
            _run(messages)


def _run(messages: bytes) -> bytes:
    """Runs one execution on the given input, and returns its messages."""
    input_pipe, output_pipe = os.pipe(), os.pipe()
    channel = _channel.Channel(input_pipe[0], output_pipe[1])
    os.write(input_pipe[1], messages)
    os.close(input_pipe[1])
    try:
        _execute.run(channel)
        return os.read(output_pipe[0], 65536)
    finally:
        _context.leave()
        _interrupt.current = None
        _output.install(None)
        channel.close()
        for fd in output_pipe:
            os.close(fd)
