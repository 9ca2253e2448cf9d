"""A scripted model behind the streaming Chat Completions API."""

import json
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# The tool calls of each turn. The next turn answers with the last tool's result.
TURNS = [[("get_order", 7), ("get_order", 8)], [("refund", 7)]]


class ModelServer(ThreadingHTTPServer):
    """Its first reply fails. Its first answer stalls after a token, until the client disconnects."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.turns = []  # of all requests
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        assert self.path == "/v1/chat/completions"
        assert self.headers["Authorization"] == "Bearer not-a-real-key"
        messages = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"]
        turn = sum(message["role"] == "assistant" for message in messages)
        self.server.turns.append(turn)
        self.reply_id = uuid.uuid4().hex
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.send_delta({"role": "assistant"})
        if len(self.server.turns) == 1:
            self.send_chunk([], error={"message": "overloaded"})
        elif turn < len(TURNS):
            for index, (name, order) in enumerate(TURNS[turn]):
                function = {"name": name, "arguments": json.dumps({"order": order})}
                call = dict(index=index, id=uuid.uuid4().hex, type="function", function=function)
                self.send_delta({"tool_calls": [call]})
            self.send_delta({}, "tool_calls")
        else:
            self.send_delta({"content": "Done: "})
            if self.server.turns.count(turn) == 1:
                self.rfile.read()
                return
            self.send_delta({"content": messages[-1]["content"]})
            self.send_delta({}, "stop")
        self.send_chunk([], usage={"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2})
        self.wfile.write(b"data: [DONE]\n\n")

    def send_delta(self, delta, finish_reason=None):
        self.send_chunk([{"index": 0, "delta": delta, "finish_reason": finish_reason}])

    def send_chunk(self, choices, **fields):
        fields.update(id=self.reply_id, object="chat.completion.chunk", created=1, model="mock")
        self.wfile.write(f"data: {json.dumps({'choices': choices, **fields})}\n\n".encode())

    def log_message(self, *args):
        pass
