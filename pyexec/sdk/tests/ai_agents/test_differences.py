"""A replay that differs names the field in the frameworks' own messages, and shows no secret."""

from harness import TIMEOUT
from recipes import deploy

import coflux

FLOWS = """
import os

import coflux
from coflux import task, workflow
from langchain_core.messages import HumanMessage
from pydantic import BaseModel, SecretStr
from pydantic_ai.messages import BinaryContent, ModelRequest, TextPart, UserPromptPart

class Login(BaseModel):
    password: SecretStr

CASES = {
    "dataclass": lambda n: [ModelRequest([UserPromptPart("hi")])],
    "many": lambda n: [*(TextPart(f"{i:500}") for i in range(2000)), UserPromptPart("hi")],
    "parts": lambda n: [UserPromptPart([BinaryContent(bytes(2 << 20), media_type="image/png")])],
    "model": lambda n: [HumanMessage("x" * 200_000, id=f"m{n}")],
    "hidden": lambda n: Login(password=f"not-a-real-password-{n}"),
    "secret": lambda n: {"header": f"{os.environ['OPENAI_API_KEY']} {n}"},
}

@task
def send(value):
    pass

@workflow(strict=True, secrets="OPENAI_API_KEY")
def diverge(case):
    attempt = coflux.current().attempt
    send(CASES[case](attempt))
    if attempt == 1:
        os.kill(os.getpid(), 9)
"""

EXPECTED = {
    "dataclass": "[0].parts[0].timestamp.\n",
    "many": "[2000].timestamp.\n",
    "parts": "[0].timestamp.\n",
    "model": '[0]["id"]: it was "m1", and is now "m2".\n',
    "hidden": ".password._secret_value.\n",
    "secret": '["header"]: it was',
}


def test_error_names_the_field(mesh, project):
    project.write("flows.py", FLOWS)
    deploy(mesh, project)
    runs = {case: coflux.Client().submit("flows/diverge", case) for case in EXPECTED}
    for case, run in runs.items():
        message = str(run.exception(TIMEOUT))
        assert f"Argument 1 differs at {EXPECTED[case]}" in message
        assert "not-a-real" not in message
