"""The examples of processes.md, with httpx and the openai client, against a local server."""

import json
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from recipes import copy_blocks, deploy

import coflux

CALLS = 50  # far more than the node has slots


class Server(ThreadingHTTPServer):
    """Refuses the first request, and answers the others once they are all in flight."""

    request_queue_size = CALLS

    def __init__(self, retry_after):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.retry_after = f"http://127.0.0.1:{self.server_port}", retry_after
        self.lock, self.barrier = threading.Lock(), threading.Barrier(CALLS, timeout=60)
        self.requests = []  # each with its subject and its time

    def waited(self):
        """Returns the time between the refused request and its retry."""
        first, second = [at for subject, at in self.requests if subject == self.requests[0][0]]
        return second - first


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.respond(self.path, self.path)

    def do_POST(self):
        assert self.headers["Authorization"] == "Bearer not-a-real-key"
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        prompt = request["messages"][0]["content"]
        message = {"role": "assistant", "content": prompt.upper()}
        self.respond(prompt, json.dumps({"choices": [{"index": 0, "message": message}]}))

    def respond(self, subject, body):
        with self.server.lock:
            is_first = not self.server.requests
            self.server.requests.append((subject, time.monotonic()))
        if is_first:
            self.send_response(429)
            self.send_header("Retry-After", self.server.retry_after())
        else:
            self.server.barrier.wait()
            self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def serve():
    servers = []

    def start(retry_after):
        servers.append(Server(retry_after))
        threading.Thread(target=servers[-1].serve_forever, daemon=True).start()
        return servers[-1]

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def test_httpx(mesh, project, serve):
    server = serve(lambda: formatdate(time.time() + 4, usegmt=True))
    copy_blocks(project, "processes.md", "pages.py")
    project.write("pyproject.toml", '[tool.coflux]\nname = "pages"\n')
    deploy(mesh, project)
    paths = [f"/{n}" for n in range(CALLS)]
    run = coflux.Client().submit("pages/crawl", [server.url + path for path in paths])
    assert run.result(timeout=120) == [*map(len, paths)]
    assert server.waited() >= 2.9 and len(server.requests) == CALLS + 1


def test_openai(mesh, project, serve):
    server = serve(lambda: "3")
    copy_blocks(project, "processes.md", "summaries.py")
    project.write("pyproject.toml", '[tool.coflux]\nname = "summaries"\n')
    settings = f"OPENAI_BASE_URL={server.url}/v1\nOPENAI_API_KEY=not-a-real-key"
    mesh.cli("env", "import", str(project.write(".env", settings)), "--secret", "OPENAI_API_KEY")
    deploy(mesh, project)
    run = coflux.Client().submit("summaries/digest", [f"text {n}" for n in range(CALLS)])
    assert run.result(timeout=120) == [f"SUMMARIZE: TEXT {n}" for n in range(CALLS)]
    assert server.waited() >= 3 and len(server.requests) == CALLS + 1
