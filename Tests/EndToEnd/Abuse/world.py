"""A three-node cluster with users and rooms, populated before the limits are enabled."""

import concurrent.futures
import threading
from urllib.parse import quote

from harness.cluster import Cluster
from harness.matrix import Client

#: The settings during the abuse. Limits have their defaults. RocksDB's buffers are small, so that
#: they are full from the start and any retained memory is visible.
SETTINGS = {
    "limits": None,
    "rate_limits": None,
    "detection": None,
    "passwords": None,
    "storage": {
        "cache_budget_bytes": 48 << 20,
        "log_write_buffer_bytes": 8 << 20,
        "state_write_buffer_bytes": 8 << 20,
        "reserve_low_bytes": 0,
        "reserve_critical_bytes": 0,
    },
}

#: Every member joins the large room and one in this many of the other rooms.
ROOM_STRIDE = 20


class World:
    """The test data. The abuser owns one large room and many small rooms. The second user is in the
    large room and in some of the small ones."""

    def __init__(self, context):
        self.cluster = Cluster(context, 3)
        self.ports = [node.port for node in self.cluster.nodes.values()]
        pick = context.pick
        self.members = self._in_parallel(
            lambda n: Client.register(self.ports[n % 3], f"member{n}"), pick(120, 400)
        )
        self.abuser = Client.register(self.ports[0], "mallory")
        self.neighbour = Client.register(self.ports[1], "anna")
        self.own_room = self.neighbour.create_room(name="Anna's")
        #: A sync token from before any activity in the rooms.
        self.early_token = self.abuser.sync()["next_batch"]
        public = {"preset": "public_chat", "visibility": "public"}
        self.large_room = self.abuser.create_room(name="The hall", **public)
        self.rooms = self._in_parallel(
            lambda n: self._thread_client(self.abuser, n).create_room(name=f"Room {n}", topic="x" * 200, **public),
            pick(150, 300),
        )
        #: Other users' rooms, which the abuser joins and leaves.
        self.others = [one.create_room(preset="public_chat") for one in self.members[:8]]
        self._in_parallel(self._join, len(self.members))
        for room in (self.large_room, *self.rooms[:10]):
            self.neighbour.join(room)
        #: The IDs of the messages in the large room.
        self.events = self._in_parallel(
            lambda n: self._thread_client(self.abuser, n).send(self.large_room, f"w{n}", f"word {n}"), pick(2_500, 20_000)
        )
        #: The abuser's room key backup.
        backup = {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2", "auth_data": {}}
        self.backup = self.abuser.post("/_matrix/client/v3/room_keys/version", backup)["version"]
        keys = {f"signed_curve25519:{n}": {"key": str(n)} for n in range(50)}
        self.neighbour.post("/_matrix/client/v3/keys/upload", {"one_time_keys": keys})
        self._restart_with_default_limits()

    def _join(self, number):
        with self.members[number].clone() as member:
            for room in (self.large_room, *self.rooms[number % ROOM_STRIDE :: ROOM_STRIDE]):
                member.join(room)

    _local = threading.local()

    def _thread_client(self, client, number):
        """Returns a clone of the client with a connection that belongs to the current thread."""
        if not hasattr(self._local, "client"):
            self._local.client = client.clone(self.ports[number % 3])
        return self._local.client

    @staticmethod
    def _in_parallel(job, count):
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            return list(pool.map(job, range(count)))

    def _restart_with_default_limits(self):
        """Restarts all nodes with the default limits."""
        for client in (self.abuser, self.neighbour, *self.members):
            client.close()
        nodes = list(self.cluster.nodes.values())
        self._in_parallel(lambda n: nodes[n].stop(), 3)
        for node in nodes:
            node.settings.update(SETTINGS)
            node.write_config()
        self._in_parallel(lambda n: nodes[n].start(), 3)
        self.cluster.wait_until(lambda status: status["failure_tolerance"] == 1)

    def path(self, room, rest):
        return f"/rooms/{quote(room)}/{rest}"
