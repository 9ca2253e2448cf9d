"""A mock of a chat completions API and of the shop: python mock_api.py."""

import json
import re
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from uuid import uuid4


def tool_call(name: str, arguments: str) -> dict[str, Any]:
    function = {"name": name, "arguments": arguments}
    call = {"id": uuid4().hex, "type": "function", "function": function}
    return {"role": "assistant", "content": None, "tool_calls": [call]}


def reply_to(messages: list[dict[str, Any]]) -> dict[str, Any]:
    """Looks up the order that the customer mentions, refunds it, and reports the outcome."""
    number = re.search(r"\d+", messages[1]["content"])
    if not number:
        return {"role": "assistant", "content": "What is your order number?"}
    arguments = json.dumps({"order": int(number[0])})
    if messages[-1]["role"] == "user":
        return tool_call("get_order", arguments)
    result = json.loads(messages[-1]["content"])
    if "error" in result:
        return {"role": "assistant", "content": f"Sorry, {result['error']}."}
    if result["refunded"]:
        return {"role": "assistant", "content": "Your order has been refunded."}
    return tool_call("refund_order", arguments)


class MockAPI(HTTPServer):
    def __init__(self, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.orders = {n: {"customer": "ann", "cents": 2500, "refunded": False} for n in (7, 8, 9)}
        self.errors = [429]  # Status codes to return for the next requests to the model.
        self.completions = 0

    def respond(self, path: str, body: dict[str, Any]) -> tuple[int, Any]:
        if path == "/v1/chat/completions":
            if self.errors:
                return self.errors.pop(0), {"error": {"message": "mock error"}}
            self.completions += 1
            return 200, {"choices": [{"message": reply_to(body["messages"])}]}
        if path == "/shop/refund_order":
            self.orders[body["order"]]["refunded"] = True
        return 200, self.orders.get(body["order"])


class Handler(BaseHTTPRequestHandler):
    server: MockAPI

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, result = self.server.respond(self.path, body)
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "2")
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())


if __name__ == "__main__":
    MockAPI(8402).serve_forever()
