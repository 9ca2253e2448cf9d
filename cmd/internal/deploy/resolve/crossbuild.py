"""Reports the nodes' platform to a build backend that downloads a wheel instead of compiling one.

It is the sitecustomize module of a build on another platform. The client checks the result.
"""

import os


def _platform_tags() -> list[str]:
    machine, system, version, *_ = [*os.environ["COFLUX_BUILD_PLATFORM"].split(), ""]
    if system == "macos":
        return list(tags.mac_platforms((int(version or 11), 0), machine))
    if system == "musl":
        return [f"musllinux_1_2_{machine}", f"musllinux_1_1_{machine}"]
    minors = range(int(version.split(".")[1]), 4, -1)
    return [*(f"manylinux_2_{minor}_{machine}" for minor in minors), f"manylinux2014_{machine}"]


try:
    from packaging import tags
except ImportError:
    pass  # the backend does not use it
else:
    tags.platform_tags = lambda: iter(_platform_tags())
