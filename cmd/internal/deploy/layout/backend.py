"""Has a build backend write the metadata of the current directory to OUT/result (PEP 517)."""

import os
import pkgutil
import sys
from pathlib import Path


def main(out: str, name: str, backend_path: str, *version_files: str) -> None:
    sys.path[:0] = map(os.path.abspath, backend_path.splitlines())
    backend = pkgutil.resolve_name(name)
    files = [Path(file) for file in version_files]
    before = {file: (file.read_bytes(), file.stat()) for file in files if file.exists()}
    try:
        Path(out, backend.prepare_metadata_for_build_wheel(out)).rename(Path(out, "result"))
        if len(before) < len(files) and name.startswith("hatchling."):
            backend.build_wheel(out)  # it writes version files only during a build
    finally:
        # An existing file is the user's, and 'coflux deploy --watch' must not see a change.
        for file, (content, info) in before.items():
            if file.read_bytes() != content:
                file.write_bytes(content)
            os.utime(file, ns=(info.st_atime_ns, info.st_mtime_ns))


try:
    main(*sys.argv[1:])
except Exception as exc:
    sys.exit(f"{type(exc).__name__}: {exc}".splitlines()[0])
