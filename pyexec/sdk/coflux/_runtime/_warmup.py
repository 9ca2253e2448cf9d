"""An execution of nothing, again and again, before a fork server makes executors of itself.

CPython writes to what it runs: caches of types, bytecode that fits itself to what it meets, symbols that are looked up at the
first call. What is written before the fork is shared by all executors; each would copy those pages otherwise.
"""

from __future__ import annotations

import os

from coflux import _channel, _context, _json, task
from coflux._runtime import _execute, _output

# Bytecode has settled after that many runs.
RUNS = 12


@task()
def nothing() -> None:
    pass


def run() -> None:
    """Leaves no trace but the memory of it. sys.stdout and sys.stderr are those of executors, without a context."""
    to_read, to_write = os.pipe(), os.pipe()
    try:
        channel = _channel.Channel(to_read[0], to_write[1])
        message = {
            "execution_id": "R:0:0",
            "module": __name__,
            "target": "nothing",
            "arguments": [],
            "working_dir": ".",
            "values_dir": "/",
        }
        line = _json.dumps({"method": "execute", "params": message}) + b"\n"
        for _ in range(RUNS):
            os.write(to_read[1], line)
            _execute.run(channel)
            os.read(to_write[0], 65536)
    finally:
        _context.leave()
        _output.install(None)
        channel.close()
        for fd in (to_read[1], to_write[0], to_write[1]):
            os.close(fd)
