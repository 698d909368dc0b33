"""An AI agent that uses the official MCP SDK, and a proxy that sends each of its requests to another node."""

import asyncio
import http.client
import itertools
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from .browser import Browser
from .history import page_to_start
from .lazy import LazyModule
from .node import free_port
from .wire import Connection

mcp, oauth = LazyModule("mcp"), LazyModule("mcp.client.oauth")
from_thread = LazyModule("anyio.from_thread")

ENDPOINT = "/_warbler/mcp"
ACCOUNT_PAGE = "/_matrix/client/unstable/warbler/account"
#: The password that `Client.register` sets.
PASSWORD = "a long password"
READ_TOOLS = {"list_rooms", "read_messages", "read_thread", "search_messages", "find_users"}


def mcp_settings(port, **server):
    return {"server": {"public_base_url": f"http://127.0.0.1:{port}", **server}, "mcp": {"enabled": True}}


def start_node(context):
    port = free_port()
    return context.node(settings=mcp_settings(port), port=port).start()


class RotatingProxy:
    """A reverse proxy that sends each request to the next of `nodes` and never retries."""

    def __init__(self, context, nodes, port):
        self.url = f"http://127.0.0.1:{port}"
        #: The node's port, the path and the response status of each request.
        self.requests = []
        requests, ports = self.requests, itertools.cycle([node.port for node in nodes])

        class Handler(BaseHTTPRequestHandler):
            def forward(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                node = http.client.HTTPConnection("127.0.0.1", next(ports))
                node.request(self.command, self.path, body or None, dict(self.headers))
                response = node.getresponse()
                requests.append((node.port, urlsplit(self.path).path, response.status))
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("connection", "transfer-encoding"):
                        self.send_header(name, value)
                self.end_headers()
                with suppress(ConnectionError):
                    self.wfile.write(response.read())
                node.close()

            do_GET = do_POST = do_DELETE = forward

        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        context.cleanup.callback(server.server_close)
        context.cleanup.callback(server.shutdown)


def open_page(address, client):
    """Opens a page that requires a login in a new browser, logs in as the client's user and returns the browser."""
    browser = Browser([urlsplit(address).port])
    assert browser.open(address).status == 200, browser.page.body
    if browser.fill(user=client.user, password=PASSWORD).status == 303:
        browser.follow("")
    return browser


def decide(address, client, decision):
    """Approves or rejects a proposal in a new browser and returns the response."""
    return open_page(address, client).fill(button=("approve", "reject").index(decision))


def rpc(port, token, method="tools/list", params=None, headers=()):
    """Sends one request without the SDK, which would respond to status 401 by logging in again."""
    message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params or {}}
    with Connection(port, token=token) as connection:
        return connection.request("POST", ENDPOINT, message, headers=headers)


class ToolError(Exception):
    """The server refused a tool call."""


class Agent:
    """An SDK client to which the user of `client` grants `scopes` for `rooms`. `server` is a node or a proxy."""

    def __init__(self, context, server, client, rooms, *scopes, name="Scout", mode="auto", days=30):
        def authorize(start):
            # The SDK's own listener redirects to the server, and later receives the code.
            listener = Browser([urlsplit(start).port])
            browser = open_page(listener.open(start).headers["location"], client)
            response = browser.fill(**dict.fromkeys([*rooms, *scopes], "on"), days=days)
            assert response.status == 303, response.body
            listener.open(response.headers["location"])

        url = server.url + ENDPOINT
        auth = oauth.BrowserAuth(name, open_url=lambda start: asyncio.to_thread(authorize, start))
        self.portal = context.cleanup.enter_context(from_thread.start_blocking_portal())
        session = self.portal.wrap_async_context_manager(mcp.Client(url, auth=auth, mode=mode))
        self.session = session.__enter__()
        # A failed test must not be reported as an exception group of the SDK.
        context.cleanup.callback(session.__exit__, None, None, None)
        self.auth = auth.for_server(url)
        self.token = self.portal.call(self.auth.get_tokens).access_token

    def tools(self):
        return {tool.name for tool in self.portal.call(self.session.list_tools).tools}

    def call(self, tool, **arguments):
        """Returns the structured result of a tool, or raises `ToolError`."""
        try:
            result = self.portal.call(self.session.call_tool, tool, arguments)
        except mcp.MCPError as error:
            raise ToolError(str(error)) from None
        if result.is_error:
            raise ToolError(result.content[0].text)
        return result.structured_content

    def texts(self, tool, **arguments):
        return [message["text"] for message in self.call(tool, **arguments)["messages"]]

    def propose(self, room, text, **arguments):
        """Returns the URL of the page on which the user approves the message."""
        result = self.call("send_message", room_id=room, text=text, **arguments)
        assert result["status"] == "awaiting_approval", result
        return result["approval_url"]


def agent_messages(client, room):
    """Returns the events that are marked as messages of an agent, oldest first."""
    return [event for event in page_to_start(client, room) if "io.warbler.agent" in event["content"]]


def sent_texts(client, room):
    """Returns the bodies of the messages that agents sent."""
    return [event["content"]["body"] for event in agent_messages(client, room)]
