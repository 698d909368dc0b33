"""A minimal client for the Matrix Client-Server API, for load generation and checks."""

import json
import time
from urllib.parse import quote

from .wire import Connection


class Refused(Exception):
    """A response with a status other than 200."""

    def __init__(self, status, errcode, text, response_body=None):
        super().__init__(f"{status} {errcode} {text}")
        self.status = status
        self.errcode = errcode
        self.response_body = response_body or {}


class Client:
    """One user's device on one connection. It is not thread-safe."""

    def __init__(self, port, user=None, token=None, device=None, timeout=30):
        self.connection = Connection(port, token=token, timeout=timeout)
        self.user = user
        self.device = device

    @property
    def token(self):
        return self.connection.token

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.connection.close()

    def clone(self, port=None):
        """Returns a client for the same device with its own connection."""
        connection = self.connection
        return Client(
            port or connection.port, self.user, connection.token, self.device, connection.timeout
        )

    def call(self, method, path, body=None):
        response = self.connection.request(method, path, body)
        if response.status != 200:
            try:
                problem = response.json()
            except ValueError:
                problem = {}
            raise Refused(
                response.status, problem.get("errcode"), problem.get("error", response.body[:200]), problem
            )
        return response.json()

    def get(self, path):
        return self.call("GET", path)

    def put(self, path, body):
        return self.call("PUT", path, body)

    def post(self, path, body):
        return self.call("POST", path, body)

    # Accounts

    @classmethod
    def register(cls, port, name, password="a long password"):
        client = cls(port)
        response_body = client.post(
            "/_matrix/client/v3/register",
            {"username": name, "password": password, "auth": {"type": "m.login.dummy"}},
        )
        client._signed_in(response_body)
        return client

    @classmethod
    def login(cls, port, user, password="a long password", device_name=None, device=None):
        client = cls(port)
        body = {
            "type": "m.login.password",
            "identifier": {"type": "m.id.user", "user": user},
            "password": password,
        }
        if device:
            body["device_id"] = device
        if device_name:
            body["initial_device_display_name"] = device_name
        client._signed_in(client.post("/_matrix/client/v3/login", body))
        return client

    def _signed_in(self, response_body):
        self.user = response_body["user_id"]
        self.device = response_body["device_id"]
        self.connection.token = response_body["access_token"]

    # Rooms

    def create_room(self, **options):
        return self.post("/_matrix/client/v3/createRoom", options)["room_id"]

    def join(self, room):
        return self.post(f"/_matrix/client/v3/join/{quote(room)}", {})

    def room_path(self, room, rest):
        return f"/_matrix/client/v3/rooms/{quote(room)}/{rest}"

    def send(self, room, transaction, body):
        """Sends a text and returns its event ID."""
        return self.put(
            self.room_path(room, f"send/m.room.message/{quote(transaction, safe='')}"),
            {"msgtype": "m.text", "body": body},
        )["event_id"]

    def set_state(self, room, kind, content, key=""):
        return self.put(self.room_path(room, f"state/{kind}/{quote(key, safe='')}"), content)[
            "event_id"
        ]

    def state(self, room, kind, key=""):
        return self.get(self.room_path(room, f"state/{kind}/{quote(key, safe='')}"))

    def set_account_data(self, kind, content):
        self.put(f"/_matrix/client/v3/user/{quote(self.user)}/account_data/{kind}", content)

    def account_data(self, kind):
        return self.get(f"/_matrix/client/v3/user/{quote(self.user)}/account_data/{kind}")

    def sync(self, since=None, timeout=0, full_state=False, filter=None):
        path = f"/_matrix/client/v3/sync?timeout={timeout}"
        if since:
            path += f"&since={quote(since)}"
        if full_state:
            path += "&full_state=true"
        if filter:
            path += f"&filter={quote(json.dumps(filter))}"
        return self.get(path)

    def slide(self, body, pos=None, timeout=0):
        """Sends a sliding sync request, as Element X does."""
        path = f"/_matrix/client/unstable/org.matrix.simplified_msc3575/sync?timeout={timeout}"
        return self.post(path + (f"&pos={quote(pos)}" if pos else ""), body)


def now():
    """Returns monotonic time in seconds, which is comparable across threads."""
    return time.monotonic()
