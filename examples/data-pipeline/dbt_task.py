import hashlib
import json
import os
import subprocess
import sys
from pathlib import Path

from coflux import Checkpoint, task

PROJECT = Path(__file__).parent / "warehouse"
failed_attempt = Checkpoint[tuple[str, str] | None]("dbt", default=None)


def project_hash() -> str:
    files = sorted(path for path in PROJECT.rglob("*") if path.is_file())
    return hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


@task(retries=2, timeout="2h", concurrency={"warehouse": 1})
def dbt(*arguments: str) -> None:
    """Runs a dbt command. A retry continues at what has failed, unless the project has changed."""
    results = Path.cwd() / "run_results.json"  # in the call's own empty directory
    settings = {
        "DBT_PROJECT_DIR": str(PROJECT),
        "DBT_PROFILES_DIR": str(PROJECT),
        "DBT_LOG_PATH": str(results.parent),
        "DBT_TARGET_PATH": str(results.parent),
        "DBT_USE_COLORS": "false",
        "DBT_SEND_ANONYMOUS_USAGE_STATS": "false",  # or it writes .user.yml beside the profiles
    }
    earlier = failed_attempt.get()
    if earlier is not None and earlier[0] == project_hash():
        results.write_text(earlier[1])
        arguments = ("retry",)
    command = [sys.executable, "-c", "from dbt.cli.main import cli; cli()", *arguments]
    status = subprocess.run(command, env=os.environ | settings).returncode
    failed_attempt.set(None)
    if status == 1:  # dbt has run, and some models or tests have failed
        failed_attempt.set((project_hash(), results.read_text()))
        nodes = json.loads(results.read_text())["results"]
        failed = [node for node in nodes if node["status"] in ("error", "fail")]
        raise RuntimeError(
            "; ".join(
                f"{node['unique_id']}: {' '.join(node['message'].split())}" for node in failed
            )
        )
    if status != 0:
        raise RuntimeError(f"dbt has exited with status {status}: see the log")
