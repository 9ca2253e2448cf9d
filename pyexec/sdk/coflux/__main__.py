"""The adapter program: python -m coflux discover|execute|fork."""

import os
import sys

_HELP = """This is the Python package coflux. The command-line tools are separate programs:

  coflux         starts workflows and shows their runs
  coflux-node    runs a node, or a demo if given no arguments

Nodes use this module to run your code.
usage: python -m coflux discover MODULE [MODULE...] | execute | fork [SNAPSHOT MODULE...]"""


def main(argv: list[str]) -> int:
    # For subprocesses, which would buffer their output on our pipes, and lose it when terminated.
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    if argv[:1] == ["execute"] and len(argv) == 1:
        from coflux._runtime import _serve

        return _serve.main()
    if argv[:1] == ["fork"]:
        from coflux._runtime import _fork_server

        return _fork_server.main("".join(argv[1:2]), argv[2:])
    if argv[:1] == ["discover"] and len(argv) > 1:
        from coflux._runtime._discovery import _discover

        return _discover.main(argv[1:])
    print(_HELP, file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
