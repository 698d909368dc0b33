"""What the server promised to its clients, and a checker that compares it with what they can read.

The checker uses only the public HTTP APIs. It decrypts messages with the keys in the users' key backups, as a new
device would, so it needs nothing that a client has stored apart from its recovery key.
"""

import json
from collections import defaultdict, namedtuple
from functools import cache
from hashlib import sha256

from harness.devices import API
from harness.history import History, check_room, page_to_start
from harness.matrix import now

from premises import HTTPS
from staff import PatientClient, olm

File = namedtuple("File", "digest owner acknowledged")
_DOWNLOAD = "/_matrix/client/v1/media/download/"


class Promises:
    """The record of the clients. Times are those of `harness.matrix.now`."""

    def __init__(self):
        self.messages = History()
        #: (User, Megolm session) → the time of its backup, or None while the key is on its way to the user's device.
        self.room_keys = {}
        #: `SERVER/ID` → `File`.
        self.files = {}
        #: (Room, event ID) → sender and content of the messages that came from Synapse or from the bridge.
        self.history = {}
        #: The event IDs and files whose content nobody may read.
        self.erased = set()
        #: Description → the token, method, path and body of a request that the server must refuse.
        self.revoked = {}

    def add_file(self, place, content, owner=None):
        self.files[place] = File(sha256(content).digest(), owner, now())

    def witness(self, client, room):
        """Records the messages that a client can read in a room."""
        for event in page_to_start(client, room):
            if event["type"] in ("m.room.message", "m.room.encrypted") and event["content"]:
                self.history[room, event["event_id"]] = event["sender"], event["content"]

    def revoke_token(self, description, token, path=f"{API}/account/whoami"):
        self.revoked[description] = token, "GET", path, None

    def revoke_password(self, description, user, password):
        body = {"type": "m.login.password", "user": user, "password": password}
        self.revoked[description] = None, "POST", f"{API}/login", body

    def erase(self, user):
        """Moves a user's messages and files to `erased`."""
        self.erased |= {send.event for send in self.messages.snapshot() if send.sender == user}
        self.erased |= {place for place, file in self.files.items() if file.owner == user}
        self.messages.sends = [send for send in self.messages.sends if send.sender != user]
        self.files = {place: file for place, file in self.files.items() if file.owner != user}

    def rewind(self, backed_up, restored):
        """Adapts to a restore. It must keep the writes before `backed_up`, and must undo those after `restored`."""
        for send in self.messages.snapshot():
            if send.begun > restored:
                self.erased.add(send.event)
            if send.ended > backed_up:
                send.event = None
        self.room_keys = {key: time for key, time in self.room_keys.items() if time and time <= backed_up}
        self.files = {place: file for place, file in self.files.items() if file.acknowledged <= backed_up}

    def summary(self):
        return (
            f"{len(self.messages.snapshot())} messages, {len(self.history)} imported or bridged messages, "
            f"{len(self.files)} files, {len(self.room_keys)} copies of room keys, "
            f"{len(self.erased)} erased items and {len(self.revoked)} revoked credentials"
        )


@cache
def _open_room_key(recovery_key, ephemeral, mac, ciphertext):
    return json.loads(recovery_key.decrypt(olm.PkMessage(ephemeral, mac, ciphertext)))["session_key"]


@cache
def _session(key):
    return olm.InboundGroupSession.import_session(key)


@cache
def _decrypt(key, ciphertext):
    return json.loads(_session(key).decrypt(ciphertext)[0])


def _read_key_backup(employee):
    """Returns session ID → key. The IDs are derived from the keys."""
    rooms = employee.get(f"{API}/room_keys/keys?version={employee.backup_version}")["rooms"]
    entries = [entry for room in rooms.values() for entry in room["sessions"].values()]
    keys = [_open_room_key(employee.recovery_key, **entry["session_data"]) for entry in entries]
    return {_session(key).id: key for key in keys}


def _decrypted(event, keys):
    key = keys.get(event["content"].get("session_id"))
    return event | _decrypt(key, event["content"]["ciphertext"]) if key else event


def check(promises, employees):
    """Returns the broken promises by kind. The load balancer spreads the reads over all nodes."""
    broken, keys, events, sends = defaultdict(list), {}, {}, defaultdict(list)
    for employee in employees:
        backup = _read_key_backup(employee) if employee.team else {}
        keys |= backup
        broken["room keys"] += [key for key in promises.room_keys if key[0] == employee.user and key[1] not in backup]

    for send in promises.messages.sends:
        sends[send.room].append(send)
    unread = set(sends)
    for employee in employees:
        rooms = employee.get(f"{API}/joined_rooms")["joined_rooms"]
        if employee.team and employee.team not in rooms:
            broken["messages"].append(f"{employee.user} has lost the team's room")
        for room in rooms:
            timeline = [event for event in page_to_start(employee, room) if event["content"]]
            events |= {(room, event["event_id"]): (event["sender"], event["content"]) for event in timeline}
            broken["erased"] += [one["event_id"] for one in timeline if one["event_id"] in promises.erased]
            if room in sends:
                unread.discard(room)
                try:
                    check_room([_decrypted(event, keys) for event in timeline], sends[room])
                except AssertionError as problem:
                    broken["messages"].append(f"{employee.user}: {problem}")
    broken["messages"] += [f"nobody can read {room}" for room in unread]
    broken["history"] += [key for key, message in promises.history.items() if events.get(key) != message]

    for place, file in promises.files.items():
        response = employees[0].request("GET", _DOWNLOAD + place)
        if response.status != 200 or sha256(response.body).digest() != file.digest:
            broken["files"].append((place, response.status))
    for place in promises.erased:
        if not place.startswith("$") and employees[0].request("GET", _DOWNLOAD + place).status != 404:
            broken["erased"].append(place)

    for description, (token, *request) in promises.revoked.items():
        with PatientClient(HTTPS, token=token) as client:
            if client.request(*request).status not in (401, 403):
                broken["credentials"].append(description)
    return {kind: found for kind, found in broken.items() if found}
