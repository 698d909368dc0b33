"""The company's employees. Their clients use Olm, Megolm and a key backup, and record every acknowledgement."""

import json
import random
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.parse import quote

from harness.devices import API, KEY_ALGORITHM
from harness.eventually import eventually
from harness.history import Send
from harness.lazy import LazyModule
from harness.matrix import Client, Refused, now

olm = LazyModule("olm")

#: The deadline for anything that the cluster does by itself.
PATIENCE_SECONDS = 300
#: The mean time between two actions of an employee.
_PAUSE_SECONDS = 5
_MESSAGES_PER_SESSION = 10
_OLM, _MEGOLM = "m.olm.v1.curve25519-aes-sha2", "m.megolm.v1.aes-sha2"
_LAZY_MEMBERS = {"room": {"state": {"lazy_load_members": True}}}


class PatientClient(Client):
    """A client that repeats a request after a network error, a server error or a rate limit, as Matrix apps do."""

    #: The cause of every failed attempt of all clients, with the body that tells a node from the load balancer.
    failures = []

    def request(self, method, path, body=None):
        def attempt():
            try:
                response = self.connection.request(method, path, body)
                if response.status not in (429, 502, 503, 504):
                    return response
                self.failures.append(f"{response.status} {response.body[:200].decode(errors='replace')}")
            except OSError as error:
                self.failures.append(type(error).__name__)

        return eventually(attempt, f"the server answers {method} {path}", PATIENCE_SECONDS, interval=1)

    def call(self, method, path, body=None):
        response = self.request(method, path, body)
        if response.status != 200:
            raise Refused(response.status, response.json().get("errcode"), f"{self.user}: {response.body[:200]}")
        return response.json()


class Employee(PatientClient):
    """A user with one device. `team` is the ID of the encrypted room in which the user writes."""

    def __init__(self, port, user, password, promises, seed, team=None):
        super().__init__(port, user, timeout=90)
        self.password, self.promises, self.team = password, promises, team
        self.random = random.Random(f"{seed} {user}")
        #: The private key of the key backup, which the user keeps on paper.
        self.recovery_key = olm.PkDecryption()
        self.backup_version = None

    def sign_in(self, keeps_device=False):
        """Signs in with the password. A new device has none of the earlier keys."""
        self.connection.token = None
        body = {"type": "m.login.password", "user": self.user, "password": self.password}
        self._signed_in(self.post(f"{API}/login", body | ({"device_id": self.device} if keeps_device else {})))
        if keeps_device or not self.team:
            return
        self._account, self._since, self._outbound, self._inbound = olm.Account(), None, {}, []
        self._account.generate_one_time_keys(40)
        keys = {f"{kind}:{self.device}": key for kind, key in self._account.identity_keys.items()}
        device = {"user_id": self.user, "device_id": self.device, "algorithms": [_OLM, _MEGOLM], "keys": keys}
        one_time_keys = {
            f"{KEY_ALGORITHM}:{name}": self._signed({"key": key})
            for name, key in self._account.one_time_keys["curve25519"].items()
        }
        self.post(f"{API}/keys/upload", {"device_keys": self._signed(device), "one_time_keys": one_time_keys})
        if not self.backup_version:
            backup = {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2"}
            backup["auth_data"] = {"public_key": self.recovery_key.public_key}
            self.backup_version = self.post(f"{API}/room_keys/version", backup)["version"]

    def change_password(self):
        new, proof = secrets.token_hex(12), {"type": "m.login.password", "user": self.user, "password": self.password}
        self.post(f"{API}/account/password", {"new_password": new, "auth": proof})
        self.password = new

    def _signed(self, value):
        signature = self._account.sign(json.dumps(value, sort_keys=True, separators=(",", ":")))
        return value | {"signatures": {self.user: {f"ed25519:{self.device}": signature}}}

    def _back_up(self, session_id, session_key):
        exported = olm.InboundGroupSession(session_key).export_session(0)
        sealed = olm.PkEncryption(self.recovery_key.public_key).encrypt(json.dumps({"session_key": exported}))
        data = {"ephemeral": sealed.ephemeral_key, "mac": sealed.mac, "ciphertext": sealed.ciphertext}
        self.put(
            f"{API}/room_keys/keys/{quote(self.team)}/{quote(session_id, safe='')}?version={self.backup_version}",
            {"first_message_index": 0, "forwarded_count": 0, "is_verified": False, "session_data": data},
        )
        self.promises.room_keys[self.user, session_id] = now()

    def _start_session(self):
        """Creates a Megolm session, and sends its key to every other device in the team's room."""
        session, messages = olm.OutboundGroupSession(), {}
        self._back_up(session.id, session.session_key)
        members = self.get(self.room_path(self.team, "joined_members"))["joined"].keys() - {self.user}
        found = self.post(f"{API}/keys/query", {"device_keys": dict.fromkeys(members, [])})["device_keys"]
        for keys in (keys for devices in found.values() for keys in devices.values()):
            user, device = keys["user_id"], keys["device_id"]
            identity = keys["keys"][f"curve25519:{device}"]
            if identity not in self._outbound:
                claimed = self.post(f"{API}/keys/claim", {"one_time_keys": {user: {device: KEY_ALGORITHM}}})
                (key,) = claimed["one_time_keys"][user][device].values()
                self._outbound[identity] = olm.OutboundSession(self._account, identity, key["key"])
            sealed = self._outbound[identity].encrypt(json.dumps([session.id, session.session_key]))
            ciphertext = {identity: {"type": sealed.message_type, "body": sealed.ciphertext}}
            messages.setdefault(user, {})[device] = {"algorithm": _OLM, "ciphertext": ciphertext}
        self.put(f"{API}/sendToDevice/m.room.encrypted/{secrets.token_hex(8)}", {"messages": messages})
        for user in messages:
            self.promises.room_keys.setdefault((user, session.id), None)
        return session

    def listen(self, seconds=0):
        """Syncs once, and backs up the room keys that arrive."""
        response = self.sync(self._since, int(seconds * 1000), filter=_LAZY_MEMBERS)
        for event in response.get("to_device", {}).get("events", []):
            sealed = event["content"]["ciphertext"][self._account.identity_keys["curve25519"]]
            message = olm.OlmPreKeyMessage(sealed["body"])
            # The device keeps its one-time keys, so it can repeat a response that a sign-out interrupted.
            self._back_up(*json.loads(olm.InboundSession(self._account, message).decrypt(message)))
        self._since = response["next_batch"]

    def say(self, room, session=None):
        """Sends a unique text, which `session` encrypts."""
        transaction = secrets.token_hex(8)
        send = Send(self.user, room, transaction, f"message {transaction}", now())
        kind, content = "m.room.message", {"msgtype": "m.text", "body": send.body}
        if session:
            ciphertext = session.encrypt(json.dumps({"type": kind, "room_id": room, "content": content}))
            kind = "m.room.encrypted"
            content = {"algorithm": _MEGOLM, "session_id": session.id, "ciphertext": ciphertext}
        self.promises.messages.begin(send)
        event = self.put(self.room_path(room, f"send/{kind}/{transaction}"), content)["event_id"]
        self.promises.messages.acknowledge(send, event, now())
        return event

    def upload(self):
        content = self.random.randbytes(self.random.randrange(1, 300_000))
        place = self.post("/_matrix/media/v3/upload", content)["content_uri"].removeprefix("mxc://")
        self.promises.add_file(place, content, self.user)

    def work(self, ended, lobby):
        """Syncs, and writes at random times until the event `ended` is set. `lobby` is an unencrypted room."""
        session, due = None, now()
        while not ended.is_set():
            self.listen(min(max(due - now(), 0), 2))
            if now() < due:
                continue
            due = now() + self.random.uniform(0, 2 * _PAUSE_SECONDS)
            if not session or session.message_index >= _MESSAGES_PER_SESSION:
                session = self._start_session()
            event, chance = self.say(self.team, session), self.random.random()
            self.post(self.room_path(self.team, f"receipt/m.read/{quote(event, safe='')}"), {})
            if chance < 0.1:
                self.upload()
            elif chance < 0.2:
                self.say(lobby)


def for_each(action, employees):
    """Calls `action` for several employees at a time."""
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(action, employees))


@contextmanager
def working(employees, lobby, ends_sessions=False):
    """Lets the employees work during the block. The block receives a function that waits for a message of each.

    Everyone writes before and after the block. With `ends_sessions`, the block must sign everyone out instead.
    """
    ended, messages = threading.Event(), employees[0].promises.messages
    with ThreadPoolExecutor(len(employees)) as pool:
        days = [pool.submit(employee.work, ended, lobby) for employee in employees]

        def wait_for_everyone():
            since = now()

            def silent():
                for day in days:
                    assert not day.done(), day.result()
                return {one.user for one in employees} - {one.sender for one in messages.snapshot() if one.begun > since}

            eventually(silent, "everyone has sent a message", PATIENCE_SECONDS, until=lambda users: not users)

        try:
            wait_for_everyone()
            yield wait_for_everyone
            if not ends_sessions:
                wait_for_everyone()
            for day in days if ends_sessions else ():
                assert "M_UNKNOWN_TOKEN" in repr(day.exception(PATIENCE_SECONDS))
        finally:
            ended.set()
    for day in () if ends_sessions else days:
        day.result()
