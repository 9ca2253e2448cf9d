"""Credentials are hidden from users, and reach the code unchanged."""

import json
import subprocess

import coflux as cf
from harness import base_environment, program

FLOWS = """
    import json, os
    import coflux as cf
    from pydantic import BaseModel, SecretStr

    class Account(BaseModel):
        user: str
        key: SecretStr

    @cf.workflow
    def login(password: SecretStr, account: Account):
        return [password.get_secret_value()[::-1], account.key.get_secret_value()[::-1]]

    @cf.workflow
    def length(password: SecretStr):
        return len(password)

    @cf.workflow
    def outer():
        return length("hunter2")

    @cf.workflow(secrets=["ACCOUNT"])
    def upload():
        raise ValueError(list(json.loads(os.environ["ACCOUNT"]).values()))
    """


def coflux(mesh, *arguments, stdin=""):
    command = [program("coflux"), "--host", mesh.host, *arguments]
    return subprocess.run(
        command, env=base_environment(), input=stdin, capture_output=True, text=True, check=False
    )


def test_credentials(start_mesh, project):
    mesh = start_mesh(1)
    directory = project.write("flows.py", FLOWS).parent
    project.write("pyproject.toml", '[tool.coflux]\nname = "shop"\npackages = false\n')
    mesh.cli("deploy", str(directory))
    client = cf.Client()
    account = {"user": "ann", "key": "sesame"}
    expected = ["2retnuh", "emases"]

    run = client.submit("flows/login", "hunter2", account)
    outer = client.submit("flows/outer")
    assert run.result() == expected and outer.result() == 7
    mesh.cli("runs", "rerun", run.id)
    assert json.loads(mesh.cli("runs", "result", run.id)) == expected
    mesh.cli("runs", "repair", f"{run.id}:1", "-a", "password=hunter3", "--yes")
    assert json.loads(mesh.cli("runs", "result", run.id))[0] == "3retnuh"
    mesh.cli(
        "schedules",
        "create",
        "a",
        "flows/login",
        "hunter2",
        json.dumps(account),
        "--cron=0 0 1 1 *",
    )

    displays = [
        mesh.cli("runs", "list", "-o", "json"),
        mesh.cli("runs", "inspect", run.id),
        mesh.cli("schedules", "list", "-o", "json"),
        json.dumps(mesh.run(run.id)),
        json.dumps(mesh.run(outer.id)),
    ]
    for text in displays:
        assert "***" in text and "hunter" not in text and "sesame" not in text, text
    assert "ann" in displays[0]

    secret = json.dumps({"project": "shop-production", "client_secret": "correct-horse"})
    assert coflux(mesh, "secrets", "set", "ACCOUNT", stdin=secret).returncode == 0
    failed = coflux(mesh, "submit", "flows/upload", "--result")
    assert "['shop-production', '***']" in failed.stdout + failed.stderr


def test_passwords_do_not_become_variables(start_mesh, project):
    mesh = start_mesh(1)
    refused = coflux(mesh, "env", "set", "REGION=eu", "DB_PASSWORD=correct-horse")
    assert refused.returncode == 2 and "--yes" in refused.stderr
    assert "REGION" not in mesh.cli("env", "list")
    mesh.cli("env", "set", "--yes", "DB_PASSWORD=correct-horse")

    file = str(project.write(".env", "DB_PASSWORD=battery-staple\nGITHUB_PAT=dummy-value\n"))
    refused = coflux(mesh, "env", "import", file)
    assert refused.returncode == 2 and "--variable DB_PASSWORD" in refused.stderr
    imported = json.loads(
        mesh.cli("env", "import", file, "--variable", "DB_PASSWORD", "-o", "json")
    )
    assert imported == {"variables": ["DB_PASSWORD"], "secrets": ["GITHUB_PAT"], "warnings": []}
