"""Every kind of credential, each with a request that uses it and a way to revoke it."""

import itertools
import json
from dataclasses import dataclass
from typing import Callable

from . import admin_api, agents, appservices, delayed_events, scim, webhooks
from .browser import Browser
from .cluster import Cluster
from .matrix import Client
from .node import free_port
from .remote_cli import PREFIX, RemoteUser, recovery_codes_on, totp_code

API = "/_matrix/client/v3"
#: Anomaly detection treats this address as related to 127.0.0.1, from which the credentials are issued.
HOME = "127.0.0.2"
#: About 60 kB that are expensive to parse.
MANY_KEYS = {f"{number:x}": 0 for number in range(7_000)}
_numbers = itertools.count()


@dataclass
class Request:
    """A request. Each use replaces `TXN/` in its path with a new number."""

    method: str
    path: str
    body: dict | bytes = b""


@dataclass
class Credential:
    user: str
    role: str
    headers: list
    request: Request
    revoke: Callable
    #: The most expensive request, if that is not `request`.
    expensive: Request | None = None
    #: A part of every successful response, where a refusal can also have status 200.
    proof: bytes = b""

    def message(self, request=None, source=HOME):
        request = request or self.request
        body = request.body if isinstance(request.body, bytes) else json.dumps(request.body).encode()
        line = f"{request.method} {request.path.replace('/TXN/', f'/{next(_numbers)}')} HTTP/1.1"
        head = [line, "Host: 127.0.0.1", f"X-Forwarded-For: {source}", f"Content-Length: {len(body)}", *self.headers]
        return "\r\n".join(head).encode() + b"\r\n\r\n" + body

    def use(self, node, request=None, source=HOME):
        with node.connect(timeout=120) as connection:
            return connection.exchange(self.message(request, source))

    def accepted(self, response):
        return response.status in (200, 204) and self.proof in response.body


def bearer(token):
    return [f"Authorization: Bearer {token}"]


def _cookies(browser):
    return ["Cookie: " + "; ".join(f"{name}={value}" for name, value in browser.cookies.items())]


def tool(name, **arguments):
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
    return Request("POST", agents.ENDPOINT, message)


class Issuer:
    """A server on which Anna has a public room. Each name in `KINDS` is a method that issues a credential."""

    KINDS = "session upload app_service service_login agent webhook delay_id browser console cli_login service_token scim_token".split()

    def __init__(self, context, nodes=1, **sections):
        self.context, port = context, free_port()
        settings = {"partitions": {"count": 1}, "network": {"trusted_proxies": ["127.0.0.1"]}}
        settings |= agents.mcp_settings(port) | sections
        self.node = context.node(settings=settings, port=port).start()
        self.nodes = list(Cluster(context, nodes, settings, first_node=self.node).nodes.values()) if nodes > 1 else [self.node]
        self.anna = Client.register(port, "anna")
        self.room = self.anna.create_room(preset="public_chat")
        self.send = Request("PUT", self.anna.room_path(self.room, "send/m.room.message/TXN/"), {"msgtype": "m.text", "body": "a"})
        self.history = Request("GET", self.anna.room_path(self.room, "messages?dir=b&limit=100"))

    def fill_room(self, count, **content):
        for number in range(count):
            body = json.dumps({"msgtype": "m.text", "body": "a", **content}, separators=(",", ":")).encode()
            self.anna.put(self.anna.room_path(self.room, f"send/m.room.message/fill{number}"), body)

    def _command(self, *words):
        return lambda: self.node.cli(*words)

    def _of_anna(self, headers, request, *logout_options, **more):
        return Credential(self.anna.user, "user", headers, request, self._command("user", "logout", "anna", *logout_options), **more)

    def session(self):
        return self._of_anna(bearer(self.anna.token), self.send, expensive=self.history)

    def upload(self):
        return self._of_anna(bearer(self.anna.token), Request("POST", "/_matrix/media/v3/upload", b"a" * 10_000))

    def _bridged_user(self):
        service = appservices.registration("irc")
        appservices.add_service(self.context, self.node, service)
        ghost = appservices.as_user(self.node, service).register_user("irc_ghost")
        ghost.join(self.room)
        return ghost, self._command("integration", "pause", "irc")

    def app_service(self):
        ghost, pause = self._bridged_user()
        send = Request("PUT", f"{self.send.path}?user_id={ghost.user}", self.send.body)
        history = Request("GET", f"{self.history.path}&user_id={ghost.user}")
        return Credential(ghost.user, "user", bearer(ghost.token), send, pause, history)

    def service_login(self):
        ghost, pause = self._bridged_user()
        login = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": ghost.user}}
        token = ghost.post(f"{API}/login", login)["access_token"]
        return Credential(ghost.user, "user", bearer(token), self.send, pause, self.history)

    def agent(self):
        token = agents.Agent(self.context, self.node, self.anna, [self.room], "chat:read", "chat:write").token
        send, read = tool("send_message", room_id=self.room, text="a"), tool("read_messages", room_id=self.room, limit=50)
        return self._of_anna(bearer(token), send, expensive=read, proof=b'"isError":false')

    def webhook(self):
        hook = webhooks.add_incoming(self.node, "builds", self.anna, self.room)
        post, large = (Request("POST", hook["path"], {"text": text}) for text in ("a", "*a* " * 1_000))
        return Credential(hook["account"], "bot", [], post, self._command("integration", "pause", "builds"), large)

    def delay_id(self):
        delay_id = delayed_events.schedule(self.anna, self.room, "state/m.room.topic/", {"topic": "a"}, 3_600)
        return self._of_anna([], Request("POST", f"{delayed_events.PATH}/{delay_id}/restart", {}), "--device", self.anna.device)

    def browser(self):
        browser = agents.open_page(self.node.url + agents.ACCOUNT_PAGE, self.anna)
        return self._of_anna(_cookies(browser), Request("GET", agents.ACCOUNT_PAGE), proof=b"leaveEverywhere")

    def _operator(self):
        self.node.cli("role", "assign", "anna", "operator")
        return RemoteUser(self.context, self.node, "anna")

    def _of_operator(self, headers, request=None):
        request = request or Request("POST", admin_api.PREFIX + "token.list", {})
        return Credential(self.anna.user, "operator", headers, request, self._command("role", "assign", "anna", "user"))

    def console(self):
        operator, browser = self._operator(), Browser([self.node.port])
        browser.open(f"{self.node.url}{PREFIX}console")
        browser.fill(user=operator.name, password=operator.password)
        browser.fill(code=totp_code(recovery_codes_on(browser.page)[-1]))
        assert browser.fill().status == 303, browser.page.body
        return self._of_operator(_cookies(browser), Request("GET", "/console/cluster"))

    def cli_login(self):
        return self._of_operator(bearer(self._operator().log_in().token))

    def scim_token(self):
        # The last owner cannot be locked.
        self.node.cli("user", "create", "olga", "--role", "owner", "--generate-password")
        self.node.cli("role", "assign", "anna", "owner")
        client = scim.SCIM([self.node], "anna")
        rename = Request("PUT", scim.PREFIX + scim.path_of(client.user("ben")), {"userName": "ben"})
        return Credential(self.anna.user, "bot", bearer(client.token), rename, self._command("token", "revoke", client.id))

    def service_token(self):
        return self._of_operator(bearer(admin_api.AdminAPI.with_new_token([self.node], self._operator().name, "operator").token))
