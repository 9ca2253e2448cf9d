"""The hash by which the mesh decides that a workflow's code has changed."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SDK = str(Path(__file__).resolve().parent.parent)

PROJECT = {
    "flows.py": """
import datetime, os, subprocess, uuid
from pathlib import Path
import coflux
from coflux import Cache, task, workflow
from lib import rates
from lib.plugins import PARSERS

TODAY = datetime.datetime.now()
TOKEN = os.environ.get("TOKEN", "") + uuid.uuid4().hex
HERE = Path(__file__).parent
LIMITS = {"rows": 10}
LIMITS["bytes"] = 20
CRON = "0 1 * * *"
BIG = [
"""
    + "    (1, 'big', rates.ROUNDING),\n" * 3000
    + """]

def unrelated():
    return "unrelated"

@task(retries=1, cache=Cache(version="1"))
def load(unrelated):
    from lib.late import clean
    query = (HERE / "sql" / "load.sql").read_text()
    return clean(query), unrelated, rates.convert(LIMITS), PARSERS["csv"], TODAY, TOKEN, BIG

@coflux.workflow()
def child():
    subprocess.run(["dbt", "build"], cwd=HERE / "warehouse")

@workflow(schedule=CRON)
def daily():
    "Loads a day."
    return load(1), child()  # both

if __name__ == "__main__":
    LIMITS["rows"] = 1
""",
    "lib/__init__.py": "",
    "lib/rates.py": "RATE = 2\nOTHER = 5\nROUNDING = 7\ndef convert(x):\n    return x * RATE\n",
    "lib/late.py": "def clean(x):\n    return x.strip()\ndef dirty():\n    return 'dirty'\n",
    "lib/plugins.py": """
PARSERS = {}
def register(fn):
    PARSERS[fn.__name__] = fn
    return fn
@register
def csv():
    return "comma"
""",
    "sql/load.sql": "select 1",
    "sql/other.sql": "select 2",
    "warehouse/dbt_project.yml": "name: w",
    "warehouse/models/margin.sql": "select 3",
    "warehouse/target/run.sql": "select 4",
    "warehouse/seeds/costs.csv": "5",
}


def hash_of(file="flows.py", old="", new="", deployed=True, token="secret", project=PROJECT):
    assert old in project[file]
    with tempfile.TemporaryDirectory() as root, tempfile.TemporaryDirectory() as snapshot:
        for name, text in {**project, file: project[file].replace(old, new, 1)}.items():
            Path(root, name).parent.mkdir(parents=True, exist_ok=True)
            Path(root, name).write_text(text)
        env = {
            "PYTHONPATH": os.pathsep.join([SDK, root]),
            "COFLUX_SNAPSHOT": snapshot,
            "COFLUX_CODE_ROOTS": root,
            "TOKEN": token,
        }
        if deployed:
            env["COFLUX_DEPLOYED"] = root
        command = [sys.executable, "-m", "coflux", "discover", "flows"]
        manifest = json.loads(subprocess.check_output(command, env=env, cwd=root, timeout=60))
    hashes = {target["name"]: target.get("source_hash") for target in manifest["targets"]}
    assert hashes["daily"] and hashes["load"], manifest
    return hashes["daily"]


class WorkflowHashTest(unittest.TestCase):
    def test_is_the_same_in_every_process_and_release(self):
        self.assertEqual(hash_of(), "848fc03038250e2a")
        self.assertEqual(hash_of(token="another"), hash_of())

    def test_covers_what_the_workflow_refers_to(self):
        original = hash_of()
        for change in [
            ("flows.py", "load(1)", "load(2)"),
            ("flows.py", 'version="1"', 'version="2"'),
            ("flows.py", '"build"', '"run"'),
            ("flows.py", "= 20", "= 21"),
            ("flows.py", "(1, 'big'", "(2, 'big'"),
            ("lib/rates.py", "RATE = 2", "RATE = 3"),
            ("lib/rates.py", "7", "8"),
            ("lib/late.py", "strip", "lstrip"),
            ("lib/plugins.py", "comma", "tab"),
            ("sql/load.sql", "1", "0"),
            ("warehouse/models/margin.sql", "3", "0"),
            ("warehouse/seeds/costs.csv", "5", "0"),
        ]:
            with self.subTest(change):
                self.assertNotEqual(hash_of(*change), original)

    def test_ignores_the_rest(self):
        original = hash_of()
        for change in [
            ("flows.py", "# both", "# the two\n"),
            ("flows.py", "def unrelated", "# A comment.\ndef unrelated"),
            ("flows.py", '    "Loads a day."\n', ""),
            ("flows.py", 'return "unrelated"', "return 0"),
            ("flows.py", "0 1 *", "0 2 *"),
            ("flows.py", "@workflow(schedule=CRON)", "@workflow"),
            ("flows.py", "schedule=CRON", 'schedule=CRON, deadline="1h"'),
            ("flows.py", "retries=1", "retries=2"),
            ("flows.py", "datetime, os,", "datetime, json, os,"),
            ("flows.py", '["rows"] = 1', '["rows"] = 2'),
            ("lib/rates.py", "OTHER = 5", "OTHER = 6"),
            ("lib/late.py", "'dirty'", "0"),
            ("sql/other.sql", "2", "0"),
            ("warehouse/target/run.sql", "4", "0"),
        ]:
            with self.subTest(change):
                self.assertEqual(hash_of(*change), original)

    def test_follows_star_imports_in_linear_time(self):
        # A compiled module has no source, like a missing one. The others are shadowed by a function.
        optional = "try:\n    from ._{} import *\nexcept ImportError:\n    pass\n"
        package = "".join(f"from .{name} import *\n" + optional.format(name) for name in "abc")
        project = {
            **PROJECT,
            **{f"lib/{name}.py": f"def {name}():\n    return 1\n" for name in "abc"},
            "lib/__init__.py": package,
            "lib/late.py": "from lib import b\ndef clean(x):\n    return b()\n",
        }
        original = hash_of(project=project)
        self.assertNotEqual(hash_of("lib/b.py", "1", "2", project=project), original)
        self.assertEqual(hash_of("lib/c.py", "1", "2", project=project), original)

    def test_local_code_covers_source_files_but_no_data(self):
        original = hash_of(deployed=False)
        self.assertNotEqual(hash_of("warehouse/models/margin.sql", "3", "0", False), original)
        self.assertEqual(hash_of("warehouse/seeds/costs.csv", "5", "0", False), original)
