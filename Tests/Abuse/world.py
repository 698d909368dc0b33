"""Three nodes with people in rooms, made before any limit holds."""

import concurrent.futures
import threading
from urllib.parse import quote

from harness.cluster import Cluster
from harness.matrix import Client

#: What holds while there is abuse. The limits are left at their defaults; RocksDB's buffers are small, so that
#: they are full from the first moment on, and memory that is kept shows.
SETTINGS = {
    "limits": None,
    "rate_limits": None,
    "passwords": None,
    "storage": {
        "cache_bytes": 8 << 20,
        "log_write_buffer_bytes": 8 << 20,
        "state_write_buffer_bytes": 8 << 20,
        "reserve_low_bytes": 0,
        "reserve_critical_bytes": 0,
    },
}

#: Everybody is in the hall, and in one of so many of the other rooms.
ROOMS_APART = 20


class World:
    """The abuser owns a hall with many members, and many rooms with a few each; the other person is in the
    hall and in some of the rooms."""

    def __init__(self, context):
        self.cluster = Cluster(context, 3)
        self.ports = [node.port for node in self.cluster.nodes.values()]
        pick = context.pick
        self.members = self._together(
            lambda n: Client.register(self.ports[n % 3], f"member{n}"), pick(120, 400)
        )
        self.abuser = Client.register(self.ports[0], "mallory")
        self.neighbour = Client.register(self.ports[1], "anna")
        self.own_room = self.neighbour.create_room(name="Anna's")
        #: From before anything happened in the rooms.
        self.early = self.abuser.sync()["next_batch"]
        public = {"preset": "public_chat", "visibility": "public"}
        self.hall = self.abuser.create_room(name="The hall", **public)
        self.rooms = self._together(
            lambda n: self._twin(self.abuser, n).create_room(name=f"Room {n}", topic="x" * 200, **public),
            pick(150, 300),
        )
        #: Rooms of others, to come into and leave.
        self.others = [one.create_room(preset="public_chat") for one in self.members[:8]]
        self._together(self._join, len(self.members))
        for room in (self.hall, *self.rooms[:10]):
            self.neighbour.join(room)
        #: Events of the hall.
        self.events = self._together(
            lambda n: self._twin(self.abuser, n).send(self.hall, f"w{n}", f"word {n}"), pick(2_500, 20_000)
        )
        #: What the abuser keeps message keys in.
        backup = {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2", "auth_data": {}}
        self.backup = self.abuser.post("/_matrix/client/v3/room_keys/version", backup)["version"]
        keys = {f"signed_curve25519:{n}": {"key": str(n)} for n in range(50)}
        self.neighbour.post("/_matrix/client/v3/keys/upload", {"one_time_keys": keys})
        self._start_anew()

    def _join(self, number):
        with self.members[number].twin() as member:
            for room in (self.hall, *self.rooms[number % ROOMS_APART :: ROOMS_APART]):
                member.join(room)

    _local = threading.local()

    def _twin(self, client, number):
        """The device on a connection of this thread's."""
        if not hasattr(self._local, "twin"):
            self._local.twin = client.twin(self.ports[number % 3])
        return self._local.twin

    @staticmethod
    def _together(job, count):
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            return list(pool.map(job, range(count)))

    def _start_anew(self):
        """All nodes, with the limits that everybody has who sets none."""
        for client in (self.abuser, self.neighbour, *self.members):
            client.close()
        nodes = list(self.cluster.nodes.values())
        self._together(lambda n: nodes[n].stop(), 3)
        for node in nodes:
            node.settings.update(SETTINGS)
            node.write_config()
        self._together(lambda n: nodes[n].start(), 3)
        self.cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)

    def path(self, room, rest):
        return f"/rooms/{quote(room)}/{rest}"
