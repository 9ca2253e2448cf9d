"""Fixtures for the tests with agent frameworks. .ci/ai-agents runs them."""

import os

import pytest
from harness import Project
from model_server import ModelServer
from recipes import running_mesh


@pytest.fixture
def model():
    with ModelServer() as server:
        yield server
        server.shutdown()


@pytest.fixture
def mesh(model, tmp_path_factory, monkeypatch):
    """A node whose libraries send no telemetry, and know only the local model."""
    for name in list(os.environ):
        is_setting = name.startswith(("OPENAI_", "LANGCHAIN_", "LANGSMITH_", "LOGFIRE_", "OTEL_"))
        if is_setting or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("OPENAI_BASE_URL", model.url)
    monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
    monkeypatch.setenv("LANGSMITH_TRACING", "false")
    monkeypatch.setenv("OTEL_SDK_DISABLED", "true")
    monkeypatch.setenv("PYDANTIC_AI_NO_VERSION_CHECK", "1")
    monkeypatch.setenv("DO_NOT_TRACK", "1")
    directory = tmp_path_factory.mktemp("mesh")
    with running_mesh(directory) as mesh:
        monkeypatch.setenv("COFLUX_HOST", mesh.host)
        settings = directory / ".env"
        settings.write_text(f"OPENAI_BASE_URL={model.url}\nOPENAI_API_KEY=not-a-real-key")
        mesh.cli("env", "import", str(settings), "--secret", "OPENAI_API_KEY")
        yield mesh


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)
