"""What the clients of a Synapse know: their tokens, and the IDs of their rooms, events and files."""

from dataclasses import dataclass, field

from .matrix import Client
from .node import SERVER_NAME

#: Every text that Synapse has deleted or hides from all users contains this marker.
DELETED = "xyzzy"
#: The room in which the order of storage differs from the order of depth.
LONG_FORK = "fork with long branch"
SLIDING = {"lists": {"all": {"ranges": [[0, 99]], "timeline_limit": 3, "required_state": [["*", "*"]]}}}


def user_id(name):
    return f"@{name}:{SERVER_NAME}"


@dataclass
class World:
    """The record that the generator keeps. A session's name is a localpart, optionally followed by a description."""

    #: Session name → login response.
    sessions: dict = field(default_factory=dict)
    #: The sessions that read every room.
    readers: list = field(default_factory=list)
    #: Description → an access token that the imported server must reject.
    dead_tokens: dict = field(default_factory=dict)
    #: Description → a refresh token, which may be invalid.
    refresh_tokens: dict = field(default_factory=dict)
    #: Pairs of a localpart and a password, which may be wrong.
    logins: list = field(default_factory=list)
    #: Name → room ID.
    rooms: dict = field(default_factory=dict)
    #: Room ID → the IDs of all events, including purged ones, in the order in which Synapse stored them.
    events: dict = field(default_factory=dict)
    #: Pairs of a user ID and the ID of a room that the user has left or is banned from.
    departures: list = field(default_factory=list)
    #: Name → event ID.
    landmarks: dict = field(default_factory=dict)
    #: Name → `SERVER/ID`.
    media: dict = field(default_factory=dict)
    #: Lists of a session name, a classic sync token, a sliding sync position and the joined rooms at that time.
    syncs: list = field(default_factory=list)
    #: Lists of a session name, a room name, an endpoint of the room and a pagination token.
    pages: list = field(default_factory=list)

    def client(self, name, port):
        session = self.sessions[name]
        return Client(port, session["user_id"], session["access_token"], session.get("device_id"), timeout=120)
