"""What runs next to an application: a receiver for Sentry, and Celery's own programs."""

import gzip
import http.server
import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress


@contextmanager
def sentry_receiver():
    """Yields a DSN, and a list that receives the lines of its envelopes."""
    items = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = gzip.decompress(self.rfile.read(int(self.headers["Content-Length"])))
            items.extend(map(json.loads, body.splitlines()))
            self.send_response_only(200)
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://key@127.0.0.1:{server.server_port}/1", items
        finally:
            server.shutdown()


@contextmanager
def celery_program(application, arguments):
    """Runs a worker or beat. Its output goes to the file "log"."""
    command = [sys.executable, "-m", "celery", "-A", application.name, *arguments.split()]
    with (application.data / "log").open("a") as log:
        options = {"env": application.env, "stdout": log, "stderr": log, "start_new_session": True}
        process = subprocess.Popen(command, **options)
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
