"""A mock of the stock, payment and shipping services: python mock_services.py URL SECRET."""

import hmac
import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.request import Request, urlopen


class Services(HTTPServer):
    def __init__(self, port: int = 0, webhook: str = "", secret: str = "") -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.webhook, self.secret = webhook, secret
        self.effects: list[tuple[str, str]] = []
        self.payments: dict[str, dict[str, Any]] = {}
        self.responses: dict[str, tuple[int, Any]] = {}  # By idempotency key.
        self.lose_response: set[str] = set()  # Actions whose next response is dropped.

    def handle_action(self, action: str, order: str, fields: dict[str, Any]) -> tuple[int, Any]:
        if action == "reserve" and fields["item"] == "unicorn":
            return 422, {"error": "out of stock"}
        if action == "ship" and fields["address"] == "nowhere":
            return 422, {"error": "unknown address"}
        if action == "open_payment":
            self.payments.setdefault(order, {"status": "open", "cents": fields["cents"]})
        if action in ("pay", "close_payment", "refund"):
            before = "paid" if action == "refund" else "open"
            after = {"pay": "paid", "close_payment": "expired", "refund": "refunded"}[action]
            if order not in self.payments:
                return 404, {"error": "no such payment"}
            if self.payments[order]["status"] == before:
                self.payments[order]["status"] = after
        self.effects.append((action, order))
        print(action, order, flush=True)
        if action == "pay" and self.webhook:
            self.send_callback(order)
        return 200, self.payments.get(order)

    def send_callback(self, order: str) -> None:
        body = json.dumps({"id": f"evt_{order}", "order": order, **self.payments[order]}).encode()
        signature = hmac.new(self.secret.encode(), body, "sha256").hexdigest()
        headers = {"Content-Type": "application/json", "X-Signature": signature}
        try:
            urlopen(Request(self.webhook, body, headers), timeout=10).close()
        except OSError as error:
            print("the callback failed; pay again to resend it:", error, flush=True)


class Handler(BaseHTTPRequestHandler):
    server: Services

    def do_POST(self) -> None:
        action = self.path.lstrip("/")
        fields = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        key = self.headers.get("Idempotency-Key", "")
        if not key or key not in self.server.responses:
            self.server.responses[key] = self.server.handle_action(action, fields["order"], fields)
        status, result = self.server.responses[key]
        if action in self.server.lose_response:
            self.server.lose_response.remove(action)
            return
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode() + b"\n")

    def log_message(self, format: str, *args: Any) -> None:
        pass


if __name__ == "__main__":
    Services(8401, sys.argv[1], sys.argv[2]).serve_forever()
