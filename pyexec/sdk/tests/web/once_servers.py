"""A provider that keeps a ledger, and real proxies in front of it. See test_once_matrix.py."""

import contextlib
import http.server
import os
import shutil
import socket
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path

import pyarrow.flight
from harness import wait_for

SNS = b"<PublishResponse><PublishResult><MessageId>1</MessageId></PublishResult></PublishResponse>"
S3_UPLOAD = b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"

# What the provider can do with a request: whether it applies it, and its status, if it responds.
BEHAVIORS = {
    "ok": (True, 200),
    "429": (False, 429),
    "503": (False, 503),
    "applies-500": (True, 500),
    "applies-503": (True, 503),
    "applies-closes": (True, None),
}

VARNISH = """vcl 4.1;
backend default {{ .host = "127.0.0.1"; .port = "{provider}"; }}
backend down {{ .host = "127.0.0.1"; .port = "{down}"; }}
sub vcl_recv {{
    if (req.url ~ "/down") {{ set req.backend_hint = down; }}
    return (pass);
}}
"""

NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
http {{
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_certificate server.pem; ssl_certificate_key server.pem;
        location / {{ proxy_pass http://127.0.0.1:{varnish}; }}
    }}
}}
"""


class Handler(http.server.BaseHTTPRequestHandler):
    """Serves /NAME/BEHAVIOR, and as much of S3 as an upload to /NAME/KEY.parquet needs."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        _, name, behavior, *_ = self.path.split("/")
        applies, status = BEHAVIORS.get(behavior, (self.command == "PUT", 200))
        if applies:
            self.server.ledger.append(name)
        # A client that keeps no connection leaves the least evidence.
        self.close_connection = True
        if status is None:
            return
        reply = b'{"id": "re_1", "object": "refund", "error": {}}'
        if b"Action=Publish" in body:
            reply = SNS
        elif ".parquet" in behavior:
            reply = S3_UPLOAD
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(reply)))
        self.send_header("Connection", "close")
        self.send_header("ETag", '"1"')
        self.end_headers()
        self.wfile.write(reply)

    do_GET = do_PUT = do_POST

    def log_message(self, *args):
        pass


@contextlib.contextmanager
def provider(ledger, certificate=None):
    """Yields the port of a server that appends the name of each effect to a list."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.ledger = ledger
        if certificate:
            tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            certificate.configure_cert(tls)
            server.socket = tls.wrap_socket(server.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


class FlightServer(pyarrow.flight.FlightServerBase):
    """Takes each update of Flight SQL for the name of an effect."""

    def __init__(self, ledger):
        super().__init__("grpc://127.0.0.1:0")
        self._ledger = ledger

    def do_put(self, context, descriptor, reader, writer):
        self._ledger.append("pays" + descriptor.command.rpartition(b"pays")[2].decode())
        writer.write(pyarrow.py_buffer(b"\x08\x01"))  # one row has changed


@contextlib.contextmanager
def closed_port():
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        yield sock.getsockname()[1]


@contextlib.contextmanager
def proxies(provider_port, down_port, certificate):
    """Yields the port of Varnish, and that of an nginx that terminates TLS in front of it."""
    with closed_port() as varnish, closed_port() as nginx:
        pass
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        vcl = directory / "varnish.vcl"
        vcl.write_text(VARNISH.format(provider=provider_port, down=down_port))
        (directory / "nginx.conf").write_text(NGINX.format(port=nginx, varnish=varnish))
        certificate.private_key_and_cert_chain_pem.write_to_path(directory / "server.pem")
        options = ["-F", "-j", "none", "-T", "none", "-s", "malloc,1m", "-n", f"{name}/varnish"]
        with (
            _running("varnishd", varnish, *options, "-f", vcl, "-a", f"127.0.0.1:{varnish}"),
            _running("nginx", nginx, "-p", name, "-c", "nginx.conf", "-e", "stderr"),
        ):
            yield varnish, nginx


@contextlib.contextmanager
def _running(program, port, *arguments):
    def is_listening():
        with socket.socket() as sock:
            return sock.connect_ex(("127.0.0.1", port)) == 0

    path = shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin")
    with subprocess.Popen([path, *arguments]) as process:
        try:
            wait_for(is_listening, f"{program} to start")
            yield
        finally:
            process.terminate()
