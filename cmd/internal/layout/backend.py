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
    Path(out, backend.prepare_metadata_for_build_wheel(out)).rename(Path(out, "result"))
    if files and name.startswith("hatchling."):  # it writes them only during a build
        backend.build_wheel(out)
    for file, (content, info) in before.items():
        if file.read_bytes() == content:  # 'coflux deploy --watch' must not see a change
            os.utime(file, ns=(info.st_atime_ns, info.st_mtime_ns))


try:
    main(*sys.argv[1:])
except Exception as exc:
    sys.exit(f"{type(exc).__name__}: {exc}".splitlines()[0])
