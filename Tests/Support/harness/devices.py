"""Clients and devices that move to another node when their node fails."""

import itertools
import random
from urllib.parse import quote

from .matrix import Client, Refused, now
from .refusals import token_refusal

API = "/_matrix/client/v3"
KEY_ALGORITHM = "signed_curve25519"
#: After this timeout, the request is retried on the next node.
TIMEOUT_SECONDS = 5
LOGIN = {"type": "m.login.password", "password": "a long password", "device_id": "PHONE"}


class Device:
    """A device that sends each request to the next node, and retries there if a node does not respond."""

    def __init__(self, account, ports):
        self.account = account
        self.ports = ports
        self.user = account.user
        self.name = account.device
        account.connection.timeout = TIMEOUT_SECONDS
        self.clients = {}
        self.attempts = itertools.count(random.randrange(len(ports)))

    def call(self, method, path, body=None):
        for attempt in self.attempts:
            port = self.ports[attempt % len(self.ports)]
            client = self.clients.get(port) or self.clients.setdefault(port, self.account.clone(port))
            try:
                return client.call(method, API + path, body)
            except OSError:
                self.clients.pop(port).close()
            except Refused as refused:
                if refused.status < 500:
                    raise

    def publish(self):
        keys = {"user_id": self.user, "device_id": self.name, "algorithms": [], "keys": {}, "signatures": {}}
        return self.call("POST", "/keys/upload", {"device_keys": keys})

    def upload(self, names, fallback=None):
        body = {"one_time_keys": {f"{KEY_ALGORITHM}:{name}": {"key": name} for name in names}}
        if fallback:
            body["fallback_keys"] = {f"{KEY_ALGORITHM}:{fallback}": {"key": fallback, "fallback": True}}
        return self.call("POST", "/keys/upload", body)["one_time_key_counts"][KEY_ALGORITHM]

    def claim(self, other):
        """Claims a one-time key of `other` and returns the key's name."""
        request = {"one_time_keys": {other.user: {other.name: KEY_ALGORITHM}}}
        claimed_keys = self.call("POST", "/keys/claim", request)["one_time_keys"]
        (name,) = claimed_keys[other.user][other.name]
        return name.partition(":")[2]

    def sync(self, since=None, timeout=0):
        return self.call("GET", f"/sync?timeout={timeout}" + (f"&since={quote(since)}" if since else ""))

    def close(self):
        for client in (self.account, *self.clients.values()):
            client.close()


class Phone(Device):
    """A device that refreshes its tokens on any of the given nodes."""

    def __init__(self, user, ports):
        super().__init__(Client(ports[0], user, device="PHONE"), ports)

    def use_tokens(self, response_body):
        """Switches to the tokens in a login or refresh response."""
        for client in (self.account, *self.clients.values()):
            client.connection.token = response_body["access_token"]
        self.refresh_token = response_body.get("refresh_token")
        return response_body

    def login(self, **more):
        identifier = {"type": "m.id.user", "user": self.user}
        return self.use_tokens(self.call("POST", "/login", {**LOGIN, "identifier": identifier, **more}))

    def refresh(self, token=None):
        return self.call("POST", "/refresh", {"refresh_token": token or self.refresh_token})

    def refusal(self, token):
        """Returns the error for an invalid refresh token. Its `soft_logout` lets the client keep local data."""
        return token_refusal(lambda: self.refresh(token))


class RoamingClient:
    """A client that retries a request on the next node when its current node does not respond."""

    def __init__(self, account, ports):
        self.account = account
        self.ports = ports
        self.number = 0

    def send_text(self, room, body, kind="m.room.message"):
        self.number += 1
        path = self.account.room_path(room, f"send/{kind}/{self.number}")
        deadline = now() + 60
        while True:
            with self.account.clone(self.ports[0]) as client:
                try:
                    return client.put(path, body)["event_id"]
                except OSError:
                    pass
                except Refused as refused:
                    if refused.status < 500:
                        raise
            assert now() < deadline, "no node responds"
            self.ports = self.ports[1:] + self.ports[:1]

    def relate(self, room, kind, target, key=None):
        body = {"msgtype": "m.text", "body": "x", "m.relates_to": {"rel_type": kind, "event_id": target}}
        if kind == "m.replace":
            body["m.new_content"] = {"msgtype": "m.text", "body": f"edited {self.number}"}
        if key:
            body["m.relates_to"]["key"] = key
        return self.send_text(room, body, "m.reaction" if key else "m.room.message")
