import http.client
import socket
import ssl
import unittest

from coflux._client._transport import Call


class AbortTest(unittest.TestCase):
    def test_aborted_connection_never_returns_raw_bytes(self):
        ours, theirs = socket.socketpair()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        secure = context.wrap_socket(ours, server_hostname="node", do_handshake_on_connect=False)
        with secure, theirs:
            call = Call()
            call.connection = http.client.HTTPConnection("node")
            call.connection.sock = secure
            theirs.sendall(b"a record that has arrived")
            call.abort()
            try:
                received = secure.recv(100)
            except OSError:
                received = b""
            self.assertEqual(received, b"")
