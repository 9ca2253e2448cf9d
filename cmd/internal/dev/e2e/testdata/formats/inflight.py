"""Leaves the durable runs of code/inflight waiting, for make.py or on the live nodes of a test.

    inflight.py prepare HOME plain|edition|current
    inflight.py start HOME PROGRAMS HOST GROUP...

The nodes serve HOME/code with FLAGS, and have HOME/site-packages on PYTHONPATH. A run is named
GROUP-PLACE-WORKFLOW, and HOME/runs.json maps the names to the IDs. PLACE is where its code is.
The variants plain and edition are for version 0.6.0, and current is for later ones.
compat/inflight_test.go finishes the runs.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from nodes import Client, wait

CODE = Path(__file__).resolve().parent / "code" / "inflight"
FLAGS = "--repo repo_orders --repo installed_orders --reload --archive-after 1s".split()
EDITION = 'edition = "2027"\n'
DIRECTORIES = {"repo": "code", "deployed": "deployed", "installed": "site-packages", "sent": "sent"}
WORKFLOWS = "unanswered answered repeated lenient loop reconciled cached failed".split()


def prepare(home: Path, variant: str) -> None:
    """Writes the first version of the code."""
    for directory in (*DIRECTORIES.values(), "eager", "notes"):
        (home / directory).mkdir(parents=True, exist_ok=True)
    settings = "[tool.coflux]\npackages = false\n" + ("" if variant == "plain" else EDITION)
    for directory in ("code", "deployed", "sent"):
        (home / directory / "pyproject.toml").write_text(settings)
    if variant != "plain":
        settings += 'import-calls = "warn"\n'
    (home / "eager" / "pyproject.toml").write_text(settings)
    (home / "eager" / "eager.py").write_text((CODE / "eager.py").read_text())
    (home / "notes" / "variant").write_text(variant)
    (home / "notes" / "effects").touch()
    for place in DIRECTORIES:
        module_file(home, place).write_text((CODE / "orders.py").read_text())


def module_file(home: Path, place: str) -> Path:
    return home / DIRECTORIES[place] / f"{place}_orders.py"


def start(node: Client, home: Path, groups: Sequence[str]) -> None:
    variant = (home / "notes" / "variant").read_text()
    has_edition = variant != "plain"
    is_current = variant == "current"
    node.do("deploy", str(home / "eager"))
    node.do("deploy", str(home / "deployed"))
    runs = start_changed(node, home, groups, has_edition)
    for place in DIRECTORIES:
        if place == "sent" and not os.environ.get("LIBRARIES"):  # it needs cloudpickle
            continue
        is_covered = is_current or (has_edition and place != "installed")
        workflows = WORKFLOWS + (
            ["throttled", "cancelled"] if is_covered else ["timestamp", "unknown"]
        )
        if is_current:
            workflows.remove("loop")  # a durable workflow cannot use a Checkpoint
        names = [f"{group}-{place}-{workflow}" for group in groups for workflow in workflows]
        started = submit(node, home, place, names)
        for name, run in started.items():
            if name.endswith(("-answered", "-repeated", "-failed")):
                answer(node, f"{run}/i1", "first")
            # In 0.6.0, the edition does not cover the prompts of sent code.
            if name.endswith("-repeated") and is_covered and (is_current or place != "sent"):
                answer(node, f"{run}/i2", "second")
        runs |= started
    for name in (f"{group}-deployed-imported" for group in groups):
        runs[name] = node.submit("eager/imported", name)
    name = f"{groups[-1]}-deployed-redeployed"
    runs[name] = node.submit("deployed_orders/failed", name)
    answer(node, f"{runs[name]}/i1", "first")

    for name, run in runs.items():
        wait_until_idle(node, name, run)
    (home / "runs.json").write_text(json.dumps(runs, indent=1))


def submit(node: Client, home: Path, place: str, names: list[str]) -> dict[str, str]:
    targets = {name: name.rpartition("-")[2] for name in names}
    if place != "sent":
        return {name: node.submit(f"{place}_orders/{targets[name]}", name) for name in names}
    script = [sys.executable, "-B", str(module_file(home, place))]
    for name in names:
        script += [targets[name], name]
    printed = subprocess.check_output(
        script, env=os.environ | {"COFLUX_HOST": node.host}, text=True
    )
    return dict(zip(names, printed.split(), strict=True))


def start_changed(
    node: Client, home: Path, groups: Sequence[str], has_edition: bool
) -> dict[str, str]:
    """Reruns failed strict runs on a second version. With the edition, the omission must be accepted."""
    places = ("repo", "deployed")
    runs: dict[str, str] = {}
    for place in places:
        runs |= submit(node, home, place, [f"{group}-{place}-changed" for group in groups])
    wait(lambda: all(node.status(run) == "failed" for run in runs.values()))
    for place in places:
        lines = module_file(home, place).read_text().splitlines(keepends=True)
        kept = [line for line in lines if "# first version only" not in line]
        module_file(home, place).write_text("".join(kept))
    node.do("deploy", str(home / "deployed"))
    logs = list(home.glob("n[0-9].log"))
    reloaded = re.compile("serving module: module=repo_orders .*generation=2")
    wait(lambda: all(reloaded.search(log.read_text()) for log in logs))
    for run in runs.values():
        node.do("runs", "rerun", run, "--no-wait", *(["--accept-changes"] if has_edition else []))
    return runs


def answer(node: Client, question: str, value: str) -> None:
    wait(lambda: node.run("inputs", "respond", question, json.dumps(value)).returncode == 0)


def wait_until_idle(node: Client, name: str, run: str) -> None:
    try:
        if name.endswith("-unanswered"):
            node.wait_for_prompts(run)
        elif name.endswith(("-failed", "-redeployed")):
            wait(lambda: node.status(run) == "failed")
        else:
            wait(lambda: run in node.do("events", "list", name))
    except SystemExit:
        raise SystemExit(f"{name} is not waiting:\n{node.run('runs', 'inspect', run)}") from None


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["prepare", home, variant]:
            prepare(Path(home), variant)
        case ["start", home, programs, host, *groups]:
            start(Client(Path(programs), host), Path(home), groups)
        case _:
            raise SystemExit(__doc__)
