"""Setup of many users in many rooms, for benchmarks."""

import concurrent.futures
import threading
import time

from .groups import run
from .matrix import Client
from .node import Node

WIDE = {
    "limits": {
        "rooms_per_user_per_day": 1_000_000,
        "invites_per_user_per_day": 1_000_000,
        "connections_per_address": 20_000,
    },
}


def bench_node(root):
    return Node(root, settings=WIDE, flags=["--bench"])


def in_parallel(jobs, threads=8):
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        for done in concurrent.futures.as_completed([pool.submit(job) for job in jobs]):
            done.result()


def import_users(node, names):
    """Creates accounts without passwords, which avoids the cost of hashing."""
    for first in range(0, len(names), 10_000):
        run(node, "user.import", csv="\n".join(["username", *names[first : first + 10_000]]))


def add_members(node, room, names):
    """Joins existing users to a room."""
    batches = [names[first : first + 100] for first in range(0, len(names), 100)]
    in_parallel([lambda users=users: run(node, "room.add-member", room_id=room, users=users) for users in batches])


def fill_rooms(node, count, members):
    """Creates `count` rooms with the same members. Returns the members' clients and the room IDs."""
    users = [None] * members
    local = threading.local()

    def register(number):
        users[number] = Client.register(node.port, f"member{number}")
        users[number].close()

    in_parallel([lambda n=n: register(n) for n in range(members)])
    ids = [None] * count

    def make(number):
        local.client = getattr(local, "client", None) or users[0].clone()
        ids[number] = local.client.create_room(preset="public_chat", name=f"Room {number}")

    in_parallel([lambda n=n: make(n) for n in range(count)])

    def join_all(user):
        with user.clone() as client:
            for room in ids:
                client.join(room)

    begun = time.monotonic()
    in_parallel([lambda p=p: join_all(p) for p in users[1:]])
    took = time.monotonic() - begun
    print(f"{count} rooms of {members}: {count * (members - 1) / took:.0f} joins/s")
    return users, ids
