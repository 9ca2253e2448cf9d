"""Writes the stored data of one format: make.py PROGRAMS FORMAT ARCHIVE PORT PORT PORT.

A node from the directory PROGRAMS runs the workflows in code/, and is stopped while some of them
are in flight. Each PORT is the first of three free ones. node/docs/development/releasing.md has the command that
builds the programs of a commit and runs this script.

From format 4 on, MAIL_PORT and MAIL_CA describe an IMAP server with two emails, and PYTHONPATH has
the commit's Python package. If LIBRARIES is set, the data includes what needs NumPy, pandas,
pydantic and cloudpickle, from format 5 on SQLAlchemy and Django, and from format 6 on Celery.
"""

from __future__ import annotations

import importlib.metadata
import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import inflight
from nodes import Node, wait

HERE = Path(__file__).resolve().parent
LIBRARIES = ("numpy", "pandas", "pydantic", "cloudpickle") if os.environ.get("LIBRARIES") else ()


def write(programs: Path, number: int, home: Path, ports: list[int]) -> None:
    """Runs the workflows.

    The node's data is left in home/one, and the ids and secrets that the tests need in
    home/written.json. home/second is from a mesh of two nodes.
    """
    package = os.environ["PYTHONPATH"]
    if number >= 9:  # the fixtures were written for the earlier defaults
        os.environ["PYTHONPATH"] += os.pathsep + str(HERE / "opt_outs")
        os.environ["PROMISE_FORMAT"] = str(number)
    archive = "--archive-after" if number >= 2 else "--pack-after"
    modules = ["--repo", "promise", *(["--repo", "later"] if number >= 2 else [])]
    more = ["--repo", "replay", "--repo", "sources", "--concurrency", "16"] if number >= 3 else []
    if number >= 3:
        (home / "notes" / "drop").mkdir(parents=True)
        (home / "notes" / "orders").write_text("")
    if number >= 4:
        create_table(home / "notes" / "shop.db")
        for module in ("journal", "feeds", "objects", *(["science"] if LIBRARIES else [])):
            more += ["--repo", module]
    if number >= 5:
        for module in ("operations", "bulk", *(["shipping"] if LIBRARIES else [])):
            more += ["--repo", module]
    if number >= 6:  # its list of schedules raises the schema to 5 before the first run
        more += ["--repo", "payments"]
    restored: dict[str, str] = {}
    if number >= 7:
        more += ["--repo", "refunds"]
        restored = restore_earlier_mesh(programs, home, ports[0])
    if number >= 8:
        more += ["--repo", "accounts"]
    if number >= 9:
        create_table(home / "notes" / "warehouse.db")
        more += ["--repo", "warehouse"]
    node = Node(programs, home, "one", ports[0], *modules, *more, archive, "1s")
    try:
        fill(node, home, archive, number, restored)
    finally:
        node.stop()
    expired = "woke|deadline passed|celery retry 1|paged due failed 1"
    if number >= 4 and re.search(expired, (home / "notes" / "effects").read_text()):
        raise SystemExit("a timer expired before the node had stopped")
    if number >= 5 and LIBRARIES:
        enqueue(node, home, "refused")
    if number >= 7:  # the snapshot of the restore is large, and a later one has superseded it
        for superseded in (home / "one" / "raft" / "snapshots").glob("1-1-*"):
            shutil.rmtree(superseded)
    two = [Node(programs, home, "first", ports[1], *modules)]
    two.append(
        Node(programs, home, "second", ports[2], *modules, "--join", f"127.0.0.1:{ports[1] + 1}")
    )
    wait(lambda: len(two[1].document("nodes")["nodes"]) == 2)
    if number >= 3:  # gossip lists a node before the log has it as a member
        check: list[str | Path] = [
            programs / "coflux-node",
            "check-upgrade",
            "--data-dir",
            home / "second",
        ]
        wait(lambda: "side by side" in subprocess.run(check, capture_output=True, text=True).stdout)
    for node in two:
        node.stop()
    if number == 8:
        for variant in ("plain", "edition"):
            write_runs_in_flight(programs, home / variant, ports[0])
    if number >= 9:
        os.environ["PYTHONPATH"] = package
        write_runs_in_flight(programs, home / "current", ports[0])


def write_runs_in_flight(programs: Path, home: Path, ports: int) -> None:
    """Leaves the runs of inflight.py in a mesh of their own, because the edition covers a whole node."""
    inflight.prepare(home, home.name)
    package = os.environ["PYTHONPATH"]
    os.environ["PYTHONPATH"] += os.pathsep + str(home / "site-packages")
    node = Node(programs, home, "n1", ports, *inflight.FLAGS)
    os.environ["PYTHONPATH"] = package
    try:
        node.do("history", "set", "--mesh", "--keep", "36000d", "--keep-disk", "50G")
        inflight.start(node, home, ["stored"])
        failed = node.document("runs", "list", "--status", "failed")["runs"]
        wait(lambda: node.count_archived_runs() >= len(failed))
    finally:
        node.stop()
    (home / "n1.log").unlink()


def fill(node: Node, home: Path, archive: str, number: int, restored: dict[str, str]) -> None:
    runs: dict[str, str] = {}

    def add_run(name: str, target: str, *words: str, wait_until_finished: bool = True) -> None:
        runs[name] = node.submit(target, *words)
        if wait_until_finished:
            wait(lambda: node.status(runs[name]) not in ("queued", "running", "waiting"))
            if (node.status(runs[name]) == "completed") == name.endswith("failed"):
                raise SystemExit(f"the run {name} ended as {node.status(runs[name])}")

    archived_earlier = 0
    if number >= 7:
        archived_earlier = node.count_archived_runs()
        node.do("resume")
    node.do("history", "set", "--mesh", "--keep", "36000d")
    if number >= 5:
        # The default depends on the free space of this machine.
        node.do("history", "set", "--keep-disk", "50G")
        node.do("history", "set", "--keep-values", "1s", "--workflow", "bulk/expiring")
    for name in ("archived", "live"):
        add_run(f"{name} finished", "promise/finished", "4")
        add_run(f"{name} failed", "promise/failed")
        add_run(f"{name} file", "promise/file")
        if number >= 2:
            add_run(f"{name} numbers", "later/numbers", wait_until_finished=False)
            # It finishes once its items are read.
            node.do("runs", "result", runs[f"{name} numbers"])
        if number >= 5:
            add_run(f"{name} parts", "bulk/export", name)
            if "joinedKey" not in node.do("-o", "json", "runs", "result", runs[f"{name} parts"]):
                raise SystemExit("the result of bulk/export has no parts")
        if name == "archived":
            if number >= 5:  # values expire only in the archive
                add_run("expired", "bulk/expiring", "page")
                wait(lambda: "values expired" in node.do("runs", "inspect", runs["expired"]))
            wait(lambda: node.count_archived_runs() >= archived_earlier + len(runs))
            node.do("history", "set", archive, "24h")
    if number >= 2:
        add_later_features(node, home, add_run)
    if number >= 3:
        triggers(node, home / "notes")
        calendars(node)
        runs |= webhooks(node) | desk(node) | replay(node, home / "notes")
    if number >= 4:
        feeds(node, number)
        runs |= states(node) | events(node) | strict_runs(node, home / "notes", number)
        runs |= objects(node, "objects")
        node.do("submit", "objects/code", "100")
        if LIBRARIES:
            runs |= objects(node, "science") | notebook(node, home)
            runs |= {name: importlib.metadata.version(name) for name in LIBRARIES}
    if number >= 5:
        runs |= variables(node) | backfills(node, home / "notes", number) | kept_limit(node)
        runs |= chains(node) | cleanup(node, home / "notes") | parts(node)
        if LIBRARIES:
            outboxes(node, home)
    if number >= 6:
        runs |= once_keys(node, home / "notes") | references(node) | schedule_lists(node)
        runs |= pool(node, home)
        if LIBRARIES:
            deploy_celery(node, home / "code", number)
    if number >= 7:
        hold_calls(node, restored)
        runs |= restored | generations(node) | released_runs(node, home) | failures(node, "live")
        runs["deleted with epoch"] = finished_run(node, "refunds/filler")
        node.do("runs", "delete", runs["deleted with epoch"], "--yes")
        if LIBRARIES:
            runs |= serial_queue(node, home)
    if number >= 8:
        runs |= accounts(node) | moved_run(node, home)
    if number >= 9:
        runs |= warehouse(node) | bad_version(node, home)
    node.do("workspaces", "create", "quiet")
    node.do("-w", "quiet", "manifests", "register", "--path", str(home / "code"), "promise")
    runs["quiet"] = node.submit("promise/second", "-w", "quiet")
    node.do("-w", "quiet", "workspaces", "pause")
    add_run("cancelled", "promise/tagged", wait_until_finished=False)
    node.do("runs", "cancel", runs["cancelled"])
    add_run("keyed", "promise/second", "--idempotency-key", "order-7")
    add_run("tagged", "promise/tagged", wait_until_finished=False)
    add_run("distant", "promise/distant", wait_until_finished=False)
    add_run(
        "asks",
        "promise/asks",
        "7",
        '{"name": "Joe", "address": {"town": "Ulm", "street": "Münsterplatz"}}',
        wait_until_finished=False,
    )
    add_run("waits", "promise/waits", wait_until_finished=False)
    wait(lambda: (home / "notes" / "interrupted").exists() and "/i1" in node.do("inputs", "list"))
    if number >= 6:
        reminders(node, home / "notes")
        if LIBRARIES:
            celery_tasks(node, home)
    if number >= 4:
        node.wait_until_suspended(runs["order"], runs["observer"], runs["objects"])
        runs |= timers(node)
    if number >= 8:
        runs["expiring"] = node.submit("accounts/offer")
        finished_run(node, "accounts/pay", "late")
    add_run("delayed", "promise/delayed", wait_until_finished=False)
    (home / "written.json").write_text(json.dumps(runs, indent=1))


def add_later_features(node: Node, home: Path, add_run: Callable[..., None]) -> None:
    """Adds the data that the first format lacks."""
    node.do("secrets", "set", "DB_URL", text="postgres://db")
    node.do("concurrency", "set", "warehouse", "5")
    node.do("schedules", "create", "paused", "promise/second", "--every", "1d", "--paused")
    node.do(
        "alerts", "create", "nobody", "--everywhere", "--to", "http://127.0.0.1:9/", "--on", "disk"
    )
    node.do("deploy", str(home / "code" / "deployed"), "--name", "shipped")
    add_run("secret", "later/secret")
    add_run("deployed", "shipped/version")
    add_run("pages", "later/pages", wait_until_finished=False)


def replay(node: Node, notes: Path) -> dict[str, str]:
    """Fills the cache, and leaves durable, suspended, failed and repaired runs in flight."""
    node.do("submit", "replay/cached", "before", "1")
    node.do("submit", "replay/cached_workflow", '{"b": 1, "a": 2}')
    runs = {
        name: node.submit(f"replay/{name}", "--label", "team=core")
        for name in ("calls", "batches", "interrupted", "suspended")
    }
    for name in ("unrepaired", "argument", "value", "alone"):
        run = runs[f"broken {name}"] = node.submit("replay/broken", name)
        node.run("runs", "inspect", "--wait", run)
    node.do(
        "runs",
        "repair",
        runs["broken argument"],
        "--arg",
        "3=2",
        "--note",
        "two parts",
        "--no-wait",
    )
    node.do(
        "runs", "repair", runs["broken value"], "--value", "21", "--note", "by phone", "--no-wait"
    )
    node.do("runs", "repair", runs["broken alone"], "--value", "12", "--alone", "--no-wait")
    wait(lambda: runs["calls"] + "/i1" in node.do("inputs", "list"))
    node.do("inputs", "respond", runs["calls"] + "/i1", "5")
    prompts = [
        runs["calls"] + "/i2",
        *(runs[name] + "/i1" for name in ("suspended", "broken argument", "broken value")),
    ]
    wait(lambda: all(prompt in node.do("inputs", "list") for prompt in prompts))
    wait(lambda: all((notes / f"blocked {name}").exists() for name in ("batch", "pages", "charge")))
    wait(lambda: all(f"scale {n}\n" in (notes / "effects").read_text() for n in range(6)))
    return runs | {"python": sys.implementation.cache_tag}


def triggers(node: Node, notes: Path) -> None:
    """Lets each trigger process two events. One trigger is paused after the first."""
    for name, completed in (("a", 5), ("b", 9)):
        file = notes / f"{name}.csv"
        file.write_text(name * 3)
        os.utime(file, (1_700_000_000, 1_700_000_000))  # whole seconds survive any tar
        file.rename(notes / "drop" / file.name)
        with (notes / "orders").open("a") as orders:
            orders.write(name + "\n")
        for trigger in ("load", "confirm", "pack", *(["bill"] if name == "a" else [])):
            node.do("triggers", "poll", trigger)
        wait(
            lambda: (
                completed
                == sum(
                    run["module"] == "sources"
                    for run in node.document("runs", "list", "--status", "completed")["runs"]
                )
            )
        )
        node.do("triggers", "pause", "bill")


def calendars(node: Node) -> None:
    """The schedules' calendar has no country, because holiday data covers only a few years."""
    node.do(
        "calendars",
        "set",
        "shop",
        "--weekend",
        "fri,sat",
        "--free",
        "12-24..12-26=Closed",
        "--working",
        "2090-01-06",
    )
    node.do("calendars", "set", "bank", "--country", "DE-HE")
    node.do(
        "schedules",
        "create",
        "moved",
        "sources/daily",
        "--cron",
        "0 9 25 12 *",
        "--calendar",
        "shop",
        "--free-day",
        "before",
    )


def webhooks(node: Node) -> dict[str, str]:
    written: dict[str, str] = {}
    for name in ("pushes", "closed"):
        hook = node.document(
            "webhooks",
            "add",
            name,
            "sources/push",
            "--body",
            "payload",
            "--header",
            "event=X-GitHub-Event",
            "--wait",
            "1m",
        )
        written |= {f"{name} path": hook["path"], f"{name} secret": hook["secret"]}
    node.do("webhooks", "pause", "closed")
    written["delivered at"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    headers = {
        "Authorization": "Bearer " + written["pushes secret"],
        "X-GitHub-Event": "push",
        "X-GitHub-Delivery": "first",
    }
    written["delivered"] = node.request(
        "POST", written["pushes path"], b'{"ref": "main"}', headers
    )["runId"]
    return written


def desk(node: Node) -> dict[str, str]:
    token = node.document("tokens", "create", "--name", "Ann", "--role", "desk:office")["token"]
    headers = {"Authorization": "Bearer " + token}
    workspace = node.request("GET", "/api/desk", b"", headers)["workflows"][0]["workspaceId"]
    file = node.request(
        "PUT", f"/api/upload_file?workspaceId={workspace}&name=sales.csv", b"north", headers
    )
    start = {
        "workspaceId": workspace,
        "module": "sources",
        "target": "summary",
        "values": {"sales": file, "month": "2026-12-01"},
    }
    run = node.request("POST", "/api/desk/start", json.dumps(start).encode(), headers)["runId"]
    node.do("runs", "inspect", "--wait", run)
    return {"desk token": token, "desk": run}


def create_table(database: Path) -> None:
    """Row 3 is missing, as if its transaction had not committed yet."""
    with closing(sqlite3.connect(database)) as connection:
        connection.executescript(
            "CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT);"
            "INSERT INTO orders VALUES (1, 'sofa'), (2, 'lamp'), (4, 'desk');"
        )


def feeds(node: Node, number: int) -> None:
    """Lets new_rows process three rows, and new_mail two emails."""
    node.do("secrets", "set", "MAIL_PASSWORD", text="password")
    for trigger in ("row", "mail"):
        node.do("triggers", "poll", trigger)
        if number >= 9:
            node.do("triggers", "resume", trigger, "--existing", "run")

    def completed(workflow: str) -> int:
        listed = node.document("runs", "list", "--workflow", workflow, "--status", "completed")
        return len(listed["runs"])

    wait(lambda: (completed("feeds/row"), completed("feeds/mail")) == (3, 2))


def states(node: Node) -> dict[str, str]:
    """Sets states from workflows and from outside, and leaves one locked."""
    node.do("state", "set", "since", '"2026-01-31T00:00:00+00:00"')
    for _ in range(2):
        node.do("submit", "journal/advance")
    node.do("submit", "journal/invoice", "false")
    holder = node.submit("journal/invoice", "true")
    node.wait_for_prompts(holder)
    node.wait_until_suspended(holder)
    return {"lock holder": holder, "lock waiter": node.submit("journal/invoice", "false")}


def events(node: Node) -> dict[str, str]:
    """Queues three events, and leaves a run waiting for another."""
    node.do("submit", "journal/announce")
    node.do("events", "send", "queued", '{"b": 1}', "--idempotency-key", "once")
    node.do("events", "send", "paid", '{"amount": 5}')
    return {"order": node.submit("journal/order")}


def strict_runs(node: Node, notes: Path, number: int) -> dict[str, str]:
    """Leaves strict runs in flight, after their observations and inside a checkpointed loop."""
    runs = {name: node.submit(f"journal/{name}") for name in ("observer", "async_observer")}
    node.wait_for_prompts(*runs.values())
    if number < 9:  # later versions refuse such a loop
        runs["campaign"] = node.submit("journal/campaign")
        wait(lambda: (notes / "blocked letter").exists())
    node.do("state", "set", "currency", '"CHF"')
    return runs


def objects(node: Node, module: str) -> dict[str, str]:
    """Stores the samples of a module as cached results, as cache keys and as recorded calls."""
    if node.do("submit", "--result", f"{module}/results").strip() != "[]":
        raise SystemExit(f"the samples of {module} changed in a task")
    node.do("submit", f"{module}/arguments")
    run = node.submit(f"{module}/recorded")
    node.wait_for_prompts(run)
    return {module: run}


def notebook(node: Node, home: Path) -> dict[str, str]:
    """Caches a call of sent code, and leaves a workflow of sent code in flight."""

    def script(argument: str) -> str:
        return subprocess.check_output(
            [sys.executable, "-", argument],
            input=(HERE / "code" / "notebook.py").read_text(),
            cwd=home,
            env=os.environ | {"COFLUX_HOST": node.host},
            text=True,
        ).strip()

    script("1")
    run = script("sweep")
    node.wait_for_prompts(run)
    return {"notebook": run}


def timers(node: Node) -> dict[str, str]:
    """Starts a sleep that outlasts this data, and two timers that expire once the node is down."""
    runs = {
        "long sleep": node.submit("journal/sleeper", "long", "36500d"),
        "short sleep": node.submit("journal/sleeper", "short", "30s"),
        "deadline": node.submit("journal/deadline"),
    }
    node.wait_until_suspended(*runs.values())
    return runs


def paused_run(node: Node, target: str, *words: str) -> str:
    """Starts a workflow, and returns its run once that waits at a prompt without a process."""
    run = node.submit(target, *words)
    node.wait_for_prompts(run)
    node.wait_until_suspended(run)
    return run


def variables(node: Node) -> dict[str, str]:
    """Leaves a run in flight that has started with earlier environment variables."""
    node.do("env", "set", "REGION=north", "TIER=gold")
    run = paused_run(node, "operations/pinned")
    node.do("env", "set", "REGION", "south")
    node.do("env", "delete", "TIER")
    return {"pinned": run}


def backfills(node: Node, notes: Path, number: int) -> dict[str, str]:
    """Leaves a backfill with a failed value, and one of each kind in progress."""
    node.run("backfill", "operations/region", "--each", "name=eu,us,asia", "--name", "regions")
    each = ("--each", "number=1..5", "--at-most", "1")
    node.do("backfill", "operations/part", *each, "--name", "parts", "--no-wait")
    wait(lambda: (notes / "blocked backfill").exists())

    node.do("submit", "operations/rate")
    timing = ("--cron", "0 2 * * *", "--timezone", "Europe/Berlin", "--paused")
    node.do("schedules", "create", "nightly", "operations/nightly", *timing)
    days = ["--from", "2026-03-01", "--to", "2026-03-04"]
    if number >= 7:  # the forgotten runs may have been for these days
        days.append("--yes")
    node.do("schedules", "backfill", "nightly", *days, "--refresh", "--name", "march", "--no-wait")

    def started() -> list[dict[str, Any]]:
        return list(node.document("runs", "list", "--workflow", "operations/nightly")["runs"])

    wait(lambda: len(started()) == 2)
    run = started()[0]["runId"]
    node.wait_for_prompts(run)
    return {"nightly": run}


def kept_limit(node: Node) -> dict[str, str]:
    """Leaves a run that keeps a concurrency limit without a process, and one that waits for it."""
    holder = paused_run(node, "operations/withdraw", "first")
    return {"limit holder": holder, "limit waiter": node.submit("operations/withdraw", "second")}


def chains(node: Node) -> dict[str, str]:
    """Leaves two workflows in their third run of continue_as_new."""
    runs: dict[str, str] = {}

    def waiting() -> set[str]:
        query = ("--workflow", "operations/chain", "--status", "waiting")
        listed = {run["runId"] for run in node.document("runs", "list", *query)["runs"]}
        return listed - set(runs.values())

    for name in ("resumed", "cancelled"):
        runs[f"{name} chain"] = node.submit("operations/chain", name, "--label", f"chain={name}")
        wait(lambda: bool(waiting()))
        (runs[f"{name} link"],) = waiting()
        node.wait_until_suspended(runs[f"{name} link"])
    return runs


def cleanup(node: Node, notes: Path) -> dict[str, str]:
    """Cancels a run, and leaves it in the middle of its clean-up."""
    run = node.submit("operations/train")
    node.wait_for_prompts(run)
    node.do("runs", "cancel", run)
    wait(lambda: (notes / "blocked cleanup").exists())
    return {"cleanup": run}


def parts(node: Node) -> dict[str, str]:
    """Leaves a strict run in flight whose recorded calls have values with parts."""
    return {"parts": paused_run(node, "bulk/tune")}


def run_python(node: Node, home: Path, *arguments: str) -> None:
    """Runs Python as a web application does, outside the mesh."""
    subprocess.run(
        [sys.executable, "-B", *arguments],
        cwd=home / "code",
        env=os.environ | {"COFLUX_HOST": node.host},
        check=True,
    )


def enqueue(node: Node, home: Path, name: str) -> None:
    """Commits a job to each outbox. For the name crashed, the process exits before it sends it."""
    run_python(node, home, "-c", f"import shipping; shipping.enqueue({name!r})")
    call = f"from webshop import tasks; tasks.enqueue({name!r})"
    run_python(node, home, "webshop/manage.py", "shell", "-c", call)


def outboxes(node: Node, home: Path) -> None:
    """Leaves a row whose job has run, and one that was never sent, in each outbox.

    The relays are paused. A third row is added once the node has stopped.
    """

    def execute(statement: str) -> None:
        for database in ("sqlalchemy.db", "django.db"):
            with closing(sqlite3.connect(home / "notes" / database, timeout=60)) as connection:
                connection.executescript(statement)

    run_python(node, home, "-c", "import shipping as s; s.metadata.create_all(s.engine)")
    run_python(node, home, "webshop/manage.py", "migrate")
    node.do("deploy", str(home / "code" / "webshop"))
    for module in ("shipping", "webshop"):
        node.do("triggers", "pause", f"{module}/relay_outbox")
    enqueue(node, home, "delivered")
    execute("CREATE TRIGGER keep BEFORE DELETE ON coflux_outbox BEGIN SELECT RAISE(IGNORE); END")
    enqueue(node, home, "undeleted")
    execute("DROP TRIGGER keep")
    enqueue(node, home, "crashed")
    effects = home / "notes" / "effects"
    wait(lambda: len(re.findall(" (delivered|undeleted) ", effects.read_text())) == 4)


def finished_run(node: Node, target: str, *words: str) -> str:
    """Starts a workflow, and returns its run once that has succeeded or failed."""
    run = node.submit(target, *words)
    node.run("runs", "inspect", "--wait", run)
    return run


def once_keys(node: Node, notes: Path) -> dict[str, str]:
    """Leaves a key of once= in each status, and a call that waits for the running one."""
    for status in ("succeeded", "failed", "unknown"):
        finished_run(node, "payments/settle", status)
    node.do("runs", "delete", finished_run(node, "payments/settle", "erased"), "--yes")
    finished_run(node, "payments/onboard", "failed")
    runs = {"once owner": paused_run(node, "payments/onboard", "running")}
    runs["once waiter"] = node.submit("payments/onboard", "running")
    node.submit("payments/settle", "interrupted")
    wait(lambda: (notes / "blocked once").exists())
    return runs


def references(node: Node) -> dict[str, str]:
    """Leaves a state with a handle that only the report of its value shows."""
    return {"sealed": finished_run(node, "payments/seal")}


def schedule_lists(node: Node) -> dict[str, str]:
    """Pauses the unnamed entry of a list, whose name is a hash, and sets a schedule."""
    (unnamed,) = re.findall(r"payments/digest\S*@\w+", node.do("schedules", "list"))
    node.do("schedules", "pause", unnamed)
    settings = ("--arg", "region=uk", "--cron", "@weekly", "--paused")
    node.do("schedules", "set", "weekly", "payments/digest", *settings)
    return {"unnamed schedule": unnamed}


def pool(node: Node, home: Path) -> dict[str, str]:
    """Leaves a disabled pool with a finished launch, and a run that waits for it."""
    node.do("deploy", str(home / "code" / "farm"))
    file = shutil.copy(home / "code" / "farm.toml", home)
    with subprocess.Popen([*node.client, "pools", "run", file]) as launcher:
        try:
            run = node.submit("farming/harvest", "before")
            wait(lambda: node.status(run) == "completed")
            wait(lambda: node.document("pools", "launches")[0]["status"] == "finished")
        finally:
            launcher.terminate()
    node.do("pools", "disable", "farm")
    return {"pooled": node.submit("farming/harvest", "after")}


def reminders(node: Node, notes: Path) -> None:
    """Leaves two alerts that have sent one failure and counted another, and a muted alert."""
    kinds = ("--on", "failed,recovered,missed,not-started,not-finished")
    settings = ("--workflow", "payments/sync", "--to", "workflow:payments/page", *kinds)
    for name, interval in (("due", "1m"), ("distant", "36500d"), ("muted", "1m")):
        node.do("alerts", "create", name, "--remind", interval, *settings)
    node.do("alerts", "mute", "muted", "366d")
    for _ in range(2):
        finished_run(node, "payments/sync", "false")
    wait(lambda: (notes / "effects").read_text().count("paged ") == 2)


def deploy_celery(node: Node, code: Path, number: int) -> None:
    """A workspace has one Celery application, so later formats extend that of mailroom."""
    application = "mailroom"
    if number >= 7:
        application = "bookkeeping"
        shutil.copy(code / "serial" / "bookkeeping.py", code / "mailroom")
    node.do("env", "set", "CELERY_APP", application)
    node.do("deploy", str(code / "mailroom"))


def celery_tasks(node: Node, home: Path) -> None:
    """Leaves Celery tasks that wait for a queue, an ETA and a retry."""
    program = "import sys; sys.path[0] = 'mailroom'; import mailroom; mailroom.enqueue()"
    run_python(node, home, "-c", program)
    (retrying,) = node.document("runs", "list", "--label", "celery_id=retry")["runs"]
    node.wait_until_suspended(retrying["runId"])


def restore_earlier_mesh(programs: Path, home: Path, ports: int) -> dict[str, str]:
    """Creates home/one from the backup of another mesh, which leaves a once gap.

    The backup also keeps the log entries of the deleted runs out of the data.
    """
    backup = str(home / "earlier.backup")
    node = Node(programs, home, "earlier", ports, "--repo", "refunds", "--archive-after", "1s")
    try:
        runs = failures(node, "archived")  # the dismissal raises the schema to 6
        for name in ("held", "late", "released"):
            runs[f"restored {name}"] = paused_run(node, "refunds/renew", name)
        runs |= end_epoch(node)
        node.do("backup", "save", backup)
    finally:
        node.stop()
    node.do("backup", "restore", backup, "--data-dir", str(home / "one"))
    return runs


def failures(node: Node, storage: str) -> dict[str, str]:
    """Leaves two failures of one group, of which one is dismissed."""
    names = (f"{storage} dismissed", f"{storage} open")
    runs = {name: finished_run(node, "refunds/reconcile", name) for name in names}
    node.do("failures", "dismiss", runs[f"{storage} dismissed"])
    return runs


def end_epoch(node: Node) -> dict[str, str]:
    """Deletes more than the 20,000 runs whose IDs a mesh lists, so that new IDs get an epoch."""
    (workspace,) = node.document("history")["workspaces"]
    submission = {"module": "refunds", "target": "filler", "arguments": [], "delay": 86_400_000}
    body = json.dumps({"workspaceId": workspace, "submissions": [submission] * 1000}).encode()
    runs: list[str] = []
    while len(runs) <= 20_000:
        results = node.request("POST", "/api/submit_workflows", body, {})["results"]
        runs += [result["runId"] for result in results]
        for command in ("cancel", "delete"):
            node.do("runs", command, "--workflow", "refunds/filler", "--yes")
    wait(lambda: "does not exist, or" in node.run("runs", "inspect", runs[0]).stderr)
    wait(lambda: node.count_archived_runs() == 2)  # the failures
    return {"forgotten": runs[0], "deleted": runs[-1]}


def hold_calls(node: Node, restored: dict[str, str]) -> None:
    """Lets one restored run reach its call, and releases the key of another ahead of its call."""
    node.do("inputs", "respond", restored["restored held"] + "/i1", '"yes"')
    wait(lambda: "capture:held" in node.do("once", "list", "--status", "held"))
    node.do("once", "release", "capture:released")


def generations(node: Node) -> dict[str, str]:
    """Leaves keys in later generations, named after their statuses, and two runs in flight."""
    for name in ("refused", "failed", "forgotten", "due"):
        finished_run(node, "refunds/collect", name, "refused")
    for name in ("undone", "failed"):
        finished_run(node, "refunds/reverse", name)
    finished_run(node, "refunds/collect", "failed", "fails")
    finished_run(node, "refunds/collect", "forgotten")
    node.do("once", "forget", "capture:forgotten")
    node.do("once", "record", "capture:recorded", "--value", '"by hand"')
    node.do("once", "record", "--closed", "capture:closed")
    written = {
        "refused earlier": paused_run(node, "refunds/collect", "succeeded", "refused", "true"),
        "refund due": paused_run(node, "refunds/reverse", "due", "true"),
    }
    finished_run(node, "refunds/collect", "succeeded")
    for name in ("refused", "undone", "failed", "forgotten", "succeeded"):
        key = node.document("once", "inspect", f"capture:{name}")
        written[f"{name} idempotency key"] = key["idempotencyKey"]
    return written


def released_runs(node: Node, home: Path) -> dict[str, str]:
    """Leaves released runs that wait for an answer or for a child workflow."""
    node.do("deploy", str(home / "code" / "approvals"))
    parent = node.submit("approvals/delegate")
    node.wait_until_suspended(parent)
    (child,) = node.document("runs", "list", "--workflow", "approvals/approve")["runs"]
    node.wait_until_suspended(child["runId"])
    return {
        "released parent": parent,
        "released child": child["runId"],
        "released alone": paused_run(node, "approvals/approve", "alone"),
    }


def serial_queue(node: Node, home: Path) -> dict[str, str]:
    """Leaves five Celery tasks in a queue with a limit of 1."""
    imports = "import sys; sys.path[0] = 'mailroom'; import bookkeeping"
    run_python(node, home, "-c", f"{imports}; bookkeeping.enqueue(1, 2, 3, 4, 5)")
    (second,) = node.document("runs", "list", "--label", "celery_id=entry-2")["runs"]
    return {"second entry": second["runId"]}


def accounts(node: Node) -> dict[str, str]:
    """Leaves two tenants' runs, a trigger with one of two successes, and three unknown outcomes."""
    (workspace,) = node.document("history")["workspaces"]
    submission = {"workspaceId": workspace, "module": "accounts", "target": "statement"}
    node.do("concurrency", "set", "statements", "0")
    for tenant in ["large"] * 6 + ["small"]:
        body = submission | {"arguments": [["json", json.dumps(tenant)]], "tenant": tenant}
        node.request("POST", "/api/submit_workflow", json.dumps(body).encode(), {})
    runs = {
        "upstream": finished_run(node, "accounts/orders"),
        "stopped": finished_run(node, "accounts/pay", "stopped"),
        "open outcome": finished_run(node, "accounts/announce", "open"),
        "dismissed outcome": finished_run(node, "accounts/announce", "dismissed"),
    }
    node.do("failures", "dismiss", runs["dismissed outcome"] + ":2")
    return runs


def moved_run(node: Node, home: Path) -> dict[str, str]:
    """Leaves a run that retries, and whose version a rollback has withdrawn."""
    project = home / "code" / "carrier"
    node.do("deploy", str(project))
    module = project / "carrier.py"
    module.write_text(module.read_text().replace('"restored"', '"withdrawn"'))
    node.do("deploy", str(project))
    run = node.submit("carrier/deliver")
    node.wait_until_suspended(run)
    node.do("rollback", "carrier", "--move-started")
    return {"moved": run}


def warehouse(node: Node) -> dict[str, str]:
    """Leaves periods, a cached result with inputs, rows that wait for a choice, and two runs in flight."""
    timing = ("--cron", "0 2 * * *", "--timezone", "Europe/Berlin", "--paused")
    node.do("schedules", "create", "sales", "warehouse/sales", *timing)
    node.run("backfill", "warehouse/sales", "--from", "2026-03-01", "--to", "2026-03-03", "--yes")
    finished_run(node, "warehouse/receipts", "monday")
    node.do("env", "set", "TARIFF", "day")
    finished_run(node, "warehouse/quote")
    node.do("triggers", "poll", "pick")
    resolved = finished_run(node, "warehouse/payout")
    node.do("failures", "resolve", resolved + ":2", "--value", '"receipt 7"', "--no-wait")
    node.wait_for_prompts(resolved)
    node.wait_until_suspended(resolved)
    return {"resolved": resolved, "inline": paused_run(node, "warehouse/book")}


def bad_version(node: Node, home: Path) -> dict[str, str]:
    """Leaves a run with a result of a version that was rolled back."""
    project = home / "code" / "pricing"
    node.do("deploy", str(project))
    module = project / "pricing.py"
    module.write_text(module.read_text().replace('"correct "', '"wrong "'))
    node.do("deploy", str(project))
    run = paused_run(node, "pricing/invoice")
    node.do("rollback", "pricing")
    return {"bad result": run, "serial": node.do("submit", "--result", "pricing/serial").strip()}


def anonymize(file: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Omits temporary files, and the user who ran this script."""
    if "/scratch" in file.name or "__pycache__" in file.name:
        return None
    file.uid = file.gid = 0
    file.uname = file.gname = ""
    return file


def main(programs: str, number: str, archive: str, *ports: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        home = Path(directory)
        os.environ["COFLUX_MESH_SECRET"] = os.urandom(
            32
        ).hex()  # separate from this user's other nodes
        shutil.copytree(HERE / "code", home / "code")
        write(Path(programs), int(number), home, [int(port) for port in ports])
        with tarfile.open(archive, "w:gz") as out:
            for part in (
                "one",
                "notes",
                "written.json",
                "second/lineage",
                "second/mesh-secret",
                "second/raft",
                "plain",
                "edition",
                "current",
            ):
                if (home / part).exists():
                    out.add(home / part, part, filter=anonymize)


if __name__ == "__main__":
    if len(sys.argv) != 7:
        raise SystemExit(__doc__)
    main(*sys.argv[1:])
