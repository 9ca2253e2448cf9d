"""The code of examples/ai-agents, on a node that is killed during an approval and a reply."""

import contextlib
import json
import socket
import subprocess
import sys
from urllib.request import Request, urlopen

import pytest
from harness import TIMEOUT, wait_for
from recipes import copy_blocks, deploy

import coflux

EXAMPLE = "../../examples/ai-agents/README.md"

SHOP = """
def record(line):
    with open(LEDGER, "a") as file:
        file.write(line + "\\n")
    return line

def describe(order):
    return record(f"described {order}")

def refund(order, key):
    return record(f"refunded {order}")
"""


@contextlib.contextmanager
def web_server(project, mesh, module):
    copy_blocks(project, EXAMPLE, "web.py")
    source = (project.directory / "web.py").read_text()
    project.write("web.py", source.replace("with_pydantic_ai", module))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        fd = listener.fileno()
        command = [sys.executable, "-m", "uvicorn", "--fd", str(fd), "web:app"]
        env = project.environment(mesh)
        with subprocess.Popen(command, cwd=project.directory, env=env, pass_fds=[fd]) as server:
            try:
                yield f"http://127.0.0.1:{listener.getsockname()[1]}"
            finally:
                server.kill()


def read_events(url, until, offset=None):
    """Returns the server-sent events up to one of a kind, and the offset at which to reconnect."""
    events, fields = [], {}
    request = Request(url, headers={"Last-Event-ID": offset} if offset else {})
    with urlopen(request, timeout=TIMEOUT) as response:
        for line in response:
            name, _, fields[name] = line.decode().rstrip().partition(": ")
            if name == "data":
                events.append(json.loads(fields["data"]) or fields["event"])
                if fields["event"] == until:
                    break
    return events, fields.get("id")


def crash(node):
    node.kill()
    node.start()
    node.wait_until_up()


@pytest.mark.parametrize("module", ["with_pydantic_ai", "with_langgraph", "with_openai_agents"])
def test_agent_survives_crashes(mesh, model, project, module):
    ledger = mesh.directory / "ledger"
    copy_blocks(project, EXAMPLE, "llm.py", "tools.py")
    copy_blocks(project, "recipes.md" if module == "with_pydantic_ai" else EXAMPLE, f"{module}.py")
    project.write("shop.py", f"LEDGER = {str(ledger)!r}\n{SHOP}")
    deploy(mesh, project)
    with web_server(project, mesh, module) as url:
        with urlopen(f"{url}/chats?question=broken", b"", TIMEOUT) as response:
            run = coflux.Client().run(json.load(response))
        wait_for(lambda: run.done() or "Refund order 7?" in mesh.cli("inputs", "list"))
        assert not run.done(), run.result()
        crash(mesh.nodes[0])
        wait_for(lambda: "suspended" in mesh.results(run.id)[0], "the release of the process")
        assert "refunded" not in ledger.read_text()
        mesh.cli("inputs", "respond", f"{run.id}/i1", "true")

        events, offset = read_events(f"{url}/chats/{run.id}", "item")
        assert events == ["abort", "end", "end", "Done: "]
        crash(mesh.nodes[0])
        events, _ = read_events(f"{url}/chats/{run.id}", "done", offset)
        assert events == ["abort", "Done: ", "refunded 7", "end", "done"]

    assert run.result(TIMEOUT) == "Done: refunded 7"
    assert model.turns == [0, 0, 1, 2, 2]  # only the failed and the interrupted request repeat
    assert sorted(ledger.read_text().splitlines()) == ["described 7", "described 8", "refunded 7"]
    assert "warning" not in mesh.cli("runs", "inspect", run.id)
