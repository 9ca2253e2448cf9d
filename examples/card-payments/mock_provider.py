"""A mock of the payment provider and the carrier: python mock_provider.py."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

Response = tuple[int, dict[str, Any]]


class Provider(HTTPServer):
    """Repeats its first response to an idempotency key, and refuses it with other parameters."""

    def __init__(self, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.effects: list[tuple[str, str]] = []  # Actions and their orders.
        self.shipped_payments: set[str] = set()
        self.requests: dict[str, tuple[object, Response]] = {}  # By idempotency key.
        self.lose_response: set[str] = set()  # Actions whose next response is dropped.

    def respond(self, action: str, key: str, fields: dict[str, Any]) -> Response:
        if action == "status":
            return 200, {"shipped": fields["payment"] in self.shipped_payments}
        if key not in self.requests:
            self.requests[key] = fields, self.perform(action, fields)
        first, response = self.requests[key]
        return response if fields == first else (409, {"error": "idempotency key reused"})

    def forget_keys(self) -> None:
        """Does what a real provider may do after 24 hours."""
        self.requests.clear()

    def perform(self, action: str, fields: dict[str, Any]) -> Response:
        if fields.get("card") == "expired":
            return 402, {"error": "the card has expired"}
        if fields.get("address") == "nowhere":
            return 402, {"error": "unknown address"}
        if action == "ship":
            self.shipped_payments.add(fields["payment"])
        self.effects.append((action, fields["order"]))
        print(action, fields["order"], flush=True)
        return 200, {"id": f"{action}_{len(self.effects)}"}


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def do_POST(self) -> None:
        action, key = self.path.lstrip("/"), self.headers.get("Idempotency-Key", "")
        fields = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, body = self.server.respond(action, key, fields)
        if action in self.server.lose_response:
            self.server.lose_response.remove(action)
            return
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


if __name__ == "__main__":
    Provider(8402).serve_forever()
