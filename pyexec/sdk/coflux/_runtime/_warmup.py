"""Warms up a fork server by running no-op executions before it forks.

CPython writes to the code that it runs: type caches, specialized bytecode, lazily bound symbols.
Pages written before the fork are shared; otherwise each executor would copy them.
"""

from __future__ import annotations

import os

from coflux import _channel, _context, _json, task
from coflux._runtime import _execute, _output

# Bytecode specialization has settled after this many runs.
RUNS = 12


@task()
def noop() -> None:
    pass


def run() -> None:
    """Runs the no-op executions.

    Afterwards, sys.stdout and sys.stderr are captured without a context.
    """
    input_pipe, output_pipe = os.pipe(), os.pipe()
    try:
        channel = _channel.Channel(input_pipe[0], output_pipe[1])
        message = {
            "execution_id": "R:0:0",
            "module": __name__,
            "target": "noop",
            "arguments": [],
            "working_dir": ".",
            "values_dir": "/",
        }
        line = _json.dumps({"method": "execute", "params": message}) + b"\n"
        for _ in range(RUNS):
            os.write(input_pipe[1], line)
            _execute.run(channel)
            os.read(output_pipe[0], 65536)
    finally:
        _context.leave()
        _output.install(None)
        channel.close()
        for fd in (input_pipe[1], output_pipe[0], output_pipe[1]):
            os.close(fd)
