"""A node, and the OpenTelemetry Collector's OTLP receiver. .ci/tracing runs these tests."""

import json
import socket
import subprocess
import threading
from types import SimpleNamespace

import pytest
from harness import Project, program, wait_for
from recipes import running_mesh


def attributes(item):
    return {a["key"]: next(iter(a["value"].values())) for a in item.get("attributes", ())}


class Receiver:
    def __init__(self):
        with (
            socket.create_server(("127.0.0.1", 0)) as a,
            socket.create_server(("127.0.0.1", 0)) as b,
        ):
            self.http, self.grpc = (f"127.0.0.1:{s.getsockname()[1]}" for s in (a, b))
        self.process = subprocess.Popen(
            [program("otlp"), self.http, self.grpc], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self.process.stdout.readline() == b"ready\n"
        self.spans = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            self.spans += [
                SimpleNamespace(
                    name=span["name"].rpartition("/")[2],
                    trace=span["traceId"],
                    state=span.get("traceState"),
                    id=span["spanId"],
                    parent=span.get("parentSpanId", ""),
                    error=span["status"].get("message"),
                    attributes=attributes(span),
                    events=[attributes(event) for event in span.get("events", ())],
                )
                for resource in json.loads(line)["resourceSpans"]
                for scope in resource["scopeSpans"]
                for span in scope["spans"]
            ]

    def trace_of(self, run_id):
        return wait_for(
            lambda: [s.trace for s in self.spans if s.attributes.get("coflux.run_id") == run_id]
        )[0]

    def expect(self, trace, *paths):
        """Checks all spans of a trace, each as the path from its root, and returns them by path.

        An outcome other than "completed" follows the name. A parent that was not exported is "?".
        """
        try:
            wait_for(lambda: sum(s.trace == trace for s in self.spans) >= len(paths))
        finally:
            spans = [span for span in self.spans if span.trace == trace]
            by_id = {span.id: span for span in spans}

            def path(span):
                if span is None:
                    return "?"
                outcome = span.attributes.get("coflux.outcome", "completed")
                name = f"{span.name}:{outcome}".removesuffix(":completed")
                return f"{path(by_id.get(span.parent))} {name}" if span.parent else name

            assert sorted(map(path, spans)) == sorted(paths)
        assert len(by_id) == len(spans)
        return {path(span): span for span in spans}


@pytest.fixture(scope="session")
def receiver():
    receiver = Receiver()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://{receiver.http}")
        patch.setenv("OTEL_BSP_SCHEDULE_DELAY", "600000")  # only a flush exports spans
        yield receiver
    receiver.process.stdin.close()
    receiver.process.wait()


@pytest.fixture
def mesh(receiver, tmp_path_factory):
    with running_mesh(tmp_path_factory.mktemp("mesh")) as mesh:
        yield mesh


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    yield project
    project.close()
