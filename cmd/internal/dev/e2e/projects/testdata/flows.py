"""Describes the environment in which it runs."""

import importlib
import importlib.metadata
import subprocess
import sys

from coflux import workflow

PACKAGES = "alpha beta gamma delta devtool private tagged core util shop".split()


def describe(name: str) -> str:
    try:
        value = getattr(importlib.import_module(name), "VALUE", "imports")
    except ModuleNotFoundError:
        value = "missing"
    try:
        package = importlib.metadata.distribution(name)
    except importlib.metadata.PackageNotFoundError:
        return f"{name}: {value}"
    points = sorted((p.group, p.name, p.load().__name__) for p in package.entry_points)
    return f"{name}: {value}, version {package.version}, entry points {points}"


@workflow
def report() -> str:
    command = [sys.executable, "-c", "import alpha; print('subprocess:', alpha.VALUE)"]
    lines = [*map(describe, PACKAGES), subprocess.check_output(command, text=True)]
    scripts = importlib.metadata.entry_points(group="console_scripts", value="shop.flows:main")
    if scripts:
        lines.append(subprocess.check_output(["shop"], text=True))
    return "\n".join([*lines, f"Python {sys.version_info[:2]}"])


def main() -> None:
    print("command:", describe("alpha"))


@workflow
def fails() -> str:
    raise ValueError("edit this line")


@workflow
def inherited() -> list[str]:
    return [importlib.import_module(name).VALUE for name in ("site_only", "sitecustomize")]
