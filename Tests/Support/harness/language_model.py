"""Two servers with OpenAI's chat completions API: a scripted one, and llama.cpp with a real model."""

import json
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import UNPACKED, needs_root, not_installed, program
from .wire import Connection


def tool_calls(*calls):
    """Returns a message in which the model calls tools. Each call is a pair of a name and its arguments."""
    return {
        "content": None,
        "tool_calls": [
            {"id": f"call{number}", "type": "function", "function": {"name": name, "arguments": json.dumps(arguments)}}
            for number, (name, arguments) in enumerate(calls)
        ],
    }


class ModelRequest:
    """A request that the scripted model has received."""

    def __init__(self, headers, body, connection):
        self.headers = headers
        self.body = json.loads(body)
        #: Everything that the model can read.
        self.text = json.dumps(self.body, ensure_ascii=False)
        self.question = self.contents("user")[-1]
        self.tools = {tool["function"]["name"] for tool in self.body.get("tools", [])}
        self.connection = connection
        self.is_cancelled = threading.Event()

    def contents(self, role):
        return [message["content"] for message in self.body["messages"] if message["role"] == role]

    def sender(self, nodes):
        """Returns the node that is waiting for the response."""
        ports = ["sport", f":{self.connection.getpeername()[1]}", "dport", f":{self.connection.getsockname()[1]}"]
        owner = subprocess.check_output([program("ss", "iproute2"), "-Htnp", *ports], text=True)
        if owner and "pid=" not in owner:
            raise needs_root("find the process that owns a connection")
        (node,) = [node for node in nodes if f"pid={node.pid}," in owner]
        return node

    def wait_for_cancellation(self):
        """Sends no response, and returns when the client has closed the connection."""
        with suppress(ConnectionError):
            self.connection.recv(1)
        self.is_cancelled.set()


class _Server(ThreadingHTTPServer):
    request_queue_size = 128


class ScriptedModel:
    """A model server that calls `respond` with each `ModelRequest`.

    `respond` returns the text of the answer, the result of `tool_calls`, a pair of an HTTP status and a body, or None
    to close the connection.
    """

    def __init__(self, respond=lambda request: f"Answer to {request.question}"):
        self.respond = respond
        self.requests = []
        model = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.path != "/v1/chat/completions":
                    return self.send_error(404)
                request = ModelRequest(self.headers, body, self.connection)
                model.requests.append(request)
                if (result := model.respond(request)) is None:
                    return
                status, body = result if isinstance(result, tuple) else (200, _completion(result))
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def handle(self):
                # A node that is killed resets its connections.
                with suppress(OSError):
                    super().handle()

            def log_message(self, *_):
                pass

        self.server = _Server(("127.0.0.1", free_port()), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self.server.shutdown()
        self.server.server_close()

    def request_for(self, text):
        """Waits for a request whose question contains `text`, and returns the newest one."""
        return eventually(lambda: [one for one in self.requests if text in one.question], f"a request for {text}")[-1]

    def received(self, *words):
        """Returns those of the words that occur in any request."""
        return {word for word in words if any(word in request.text for request in self.requests)}


def _completion(result):
    message = {"role": "assistant"} | ({"content": result} if isinstance(result, str) else result)
    choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if "tool_calls" in message else "stop"}
    # Real servers add fields, including numbers that canonical JSON does not allow.
    return json.dumps({"object": "chat.completion", "choices": [choice], "timings": {"prompt_ms": 1.5}}).encode()


@contextmanager
def llama_server(context, key_file):
    """Runs llama.cpp with a small model that answers deterministically, and yields its URL."""
    server, model = UNPACKED.parent / "llama/bin/llama-server", Path(sys.prefix) / "language-model/model.gguf"
    for path in (server, model):
        if not path.exists():
            raise not_installed(path.name)
    port, log = free_port(), context.scratch / "llama.log"
    command = [
        server, "--model", model, "--host", "127.0.0.1", "--port", str(port), "--api-key-file", key_file,
        "--threads", "1", "--ctx-size", "4096", "--parallel", "1", "--temp", "0", "--jinja", "--no-webui",
    ]  # fmt: skip

    def is_ready():
        assert process.poll() is None, log.read_text()
        with suppress(OSError), Connection(port) as connection:
            return connection.request("GET", "/health").status == 200

    with open(log, "wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            eventually(is_ready, "llama.cpp is ready")
            yield f"http://127.0.0.1:{port}"
        finally:
            process.kill()
