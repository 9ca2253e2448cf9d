"""Failed transfers report their real cause, not an unreachable mesh."""

import errno
import http.server
import os
import pathlib
import tempfile
import threading
import unittest

from coflux._client import _transport, _uploads, _values


class Handler(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_GET(self):
        self.respond(200, b"content")

    def do_PUT(self):
        self.respond(507, b'{"error": "disk_full", "message": "the disk is full"}')

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


class TransferErrorTest(unittest.TestCase):
    def setUp(self):
        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.mesh = _transport.Mesh([_transport.parse(f"127.0.0.1:{server.server_port}")], {}, 0)

    def test_refusal_before_the_end_of_an_upload(self):
        with tempfile.NamedTemporaryFile() as file:
            file.truncate(64 << 20)
            with self.assertRaisesRegex(RuntimeError, "the disk is full"):
                _values._upload_file(self.mesh, "W1", pathlib.Path(file.name))

    def test_oversized_file(self):
        with tempfile.NamedTemporaryFile() as file:
            file.truncate(_uploads.MAX_BLOB_BYTES + 1)
            with self.assertRaisesRegex(ValueError, "maximum of 5 GiB"):
                _values._upload_file(self.mesh, "W1", pathlib.Path(file.name))

    @unittest.skipUnless(os.path.exists("/dev/full"), "needs /dev/full")
    def test_download_to_a_full_disk(self):
        with tempfile.TemporaryDirectory() as directory:
            # A download that renames or removes its output then affects only the link.
            os.symlink("/dev/full", output := os.path.join(directory, "download"))
            with self.assertRaises(OSError) as caught:
                self.mesh.request("GET", "/blobs/key", output=output)
        self.assertIn(output, str(caught.exception))
        self.assertEqual(caught.exception.errno, errno.ENOSPC)
