"""People talk in cipher while those nodes die that matter to them, and after all nodes were lost.

Every message has a key of its own, so that it can be read only where a message between devices has arrived.
"""

import asyncio
import json
import shutil
import time
from dataclasses import dataclass
from itertools import count

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client
from harness.media import png

from .test_backups import _status
from .test_conversation import good
from .test_encrypting_clients import Device, until
from .test_encryption import ENCRYPTED, nio
from .test_media import _files
from .test_snapshots import FEW, restore


class Talker(Device):
    """Says one thing after the other, each under a new key, until it is told to end."""

    def __init__(self, node, name, device):
        super().__init__(node, name, device)
        self.node = node
        #: One-time keys of others that it was handed, and messages between devices that it could not open.
        self.handed = []
        self.closed = []
        self.client.add_to_device_callback(self._hear_closed, nio.OlmEvent)
        self.claim, self.client.keys_claim = self.client.keys_claim, self._claim

    async def _hear_closed(self, event):
        self.closed.append(event)

    async def _claim(self, wanted):
        answer = good(await self.claim(wanted), nio.KeysClaimResponse)
        for user, devices in answer.one_time_keys.items():
            self.handed += [(user, device, name) for device, keys in devices.items() for name in keys]
        return answer

    def go_to(self, node):
        """What is under way is asked again there."""
        self.node = node
        self.client.homeserver = node.url

    async def say_anew(self, room, text):
        self.client.invalidate_outbound_session(room)
        return await self.say(room, text)


@dataclass(frozen=True)
class Word:
    """What was said, with the clock on the wall at both ends."""

    event: str
    begun: float
    ended: float


class Talk:
    """A room, who is in it, and all that was answered there."""

    def __init__(self, people, room):
        self.people = people
        self.room = room
        self.said = {}
        self.numbers = count()
        self.news = asyncio.Condition()
        self.is_over = False
        self.tasks = [asyncio.create_task(self._go_on(one)) for one in people]

    async def _go_on(self, person):
        while not self.is_over:
            # Whom to encrypt for, it hears with its sync.
            await person.listen()
            await self.say(person, f"{next(self.numbers)} by {person.client.user}")

    async def say(self, person, text):
        begun = time.time()
        event = await person.say_anew(self.room, text)
        async with self.news:
            self.said[text] = Word(event, begun, time.time())
            self.news.notify_all()

    async def wait_for_more(self, number=12, seconds=60):
        """Others go on to talk, whatever became of a node."""
        goal = len(self.said) + number
        async with asyncio.timeout(seconds), self.news:
            while len(self.said) < goal:
                assert not any(task.done() for task in self.tasks), await asyncio.gather(*self.tasks)
                try:
                    await asyncio.wait_for(self.news.wait(), 1)
                except TimeoutError:
                    pass  # Somebody may have failed.

    async def end(self):
        self.is_over = True
        await asyncio.wait_for(asyncio.gather(*self.tasks), 60)


async def begin(nodes):
    """Somebody at each node, who all know each other, in a room."""
    people = [await Talker(node, name, "desk").register() for node, name in zip(nodes, ("anna", "ben", "carol"))]
    for one in people:
        await one.listen()
    anna, *others = people
    invited = [one.client.user_id for one in others]
    made = await anna.client.room_create(invite=invited, initial_state=[ENCRYPTED])
    room = good(made, nio.RoomCreateResponse).room_id
    for one in others:
        good(await one.client.join(room), nio.JoinResponse)
    await until(
        "all know each other",
        lambda: all(one.knows(other) for one in people for other in people if one is not other),
        *people,
    )
    return people, room


def _partitions(node):
    return json.loads(node.cli("status", "--json").stdout)["partitions"]


def partition_of(node, act):
    """The partition that records what is done: no other grows as much."""
    before = {one["partition"]: one["last_index"] for one in _partitions(node)}
    for number in range(30):
        act(number)
    return max(_partitions(node), key=lambda one: one["last_index"] - before[one["partition"]])["partition"]


def leader(cluster, partition):
    (node,) = (
        node for node in cluster.running()
        if any(one["leader"] and one["partition"] == partition for one in _partitions(node))
    )  # fmt: skip
    return node


@pytest.mark.timeout(180)
def test_encrypted_conversation_survives_kills_of_the_room_and_account_leaders(context):
    asyncio.run(_leaders_die(context))


async def _leaders_die(context):
    three = Cluster(context, 3, FEW)
    people, room = await begin(three.nodes.values())
    anna = people[0]
    with Client(anna.node.port, anna.client.user_id, anna.client.access_token) as client:
        rooms = partition_of(anna.node, lambda number: client.set_state(room, "m.room.topic", {"topic": str(number)}))
        accounts = partition_of(anna.node, lambda number: client.set_account_data("test", {"number": number}))
    talk = Talk(people, room)
    phones = []
    for partition in (rooms, accounts):
        await talk.wait_for_more()
        node = await asyncio.to_thread(leader, three, partition)
        await asyncio.to_thread(node.kill)
        for one in (*people, *phones):
            if one.node is node:
                one.go_to(three.running()[0])
        # While the others find a new leader: everybody asks for its keys.
        phone = await Talker(three.running()[1], "ben", f"phone {len(phones)}").login()
        await phone.listen()
        phones.append(phone)
        await talk.wait_for_more()
        await asyncio.to_thread(node.start)
        await asyncio.to_thread(three.wait_until, lambda seen: seen["failure_tolerance"] == 1)
    await talk.end()
    everybody = [*people, *phones]
    await until("all know the phones", lambda: all(one.knows(phone) for one in people for phone in phones), *everybody)
    for one in people:
        await talk.say(one, f"{one.client.user} says good night")
    night = {text for text in talk.said if "night" in text}
    await until("those who were there read every word", lambda: all(talk.said.keys() <= one.read for one in people), *everybody)
    await until("and the phones what came after them", lambda: all(night <= one.read for one in phones), *everybody)
    for one in everybody:
        assert not one.closed, f"{one.name} cannot open {one.closed}"
        assert one in phones or not one.unread, f"{one.name} could not decrypt {len(one.unread)} messages"
        await one.client.close()
    handed = [key for one in everybody for key in one.handed]
    assert len(set(handed)) == len(handed), "a key was handed out twice"
    context.note(f"{len(talk.said)} messages, each with a new key; {len(handed)} one-time keys")


def _shipped_until(node):
    return _status(node)["targets"][0]["restorable_until"] or 0


@pytest.mark.timeout(240)
def test_encrypted_conversation_continues_after_a_restore_without_a_new_login(context):
    asyncio.run(_everything_lost(context))


async def _everything_lost(context):
    three = Cluster(context, 3, FEW)
    key, target = context.scratch / "recovery", context.scratch / "target"
    three.nodes["b"].cli("backup", "start", str(target), "--recovery-file", str(key))
    people, room = await begin(three.nodes.values())
    pictures = {}
    for number, one in enumerate(people):
        name = f"by {one.client.user}.png"
        pictures[name] = png(300 + number, 200)
        await one.show(room, name, pictures[name])
    await until("all have the pictures", lambda: all(one.files.keys() == pictures.keys() for one in people), *people)
    talk = Talk(people, room)
    await talk.wait_for_more()
    begun = (int(time.time()) + 1) * 1000
    await asyncio.to_thread(eventually, lambda: _shipped_until(three.nodes["a"]) >= begun, "the backup catches up")
    await asyncio.to_thread(eventually, lambda: len(_files(target / "media")) == len(pictures), "all images are backed up")

    # In the middle of the talk: whoever waits for an answer goes on asking.
    await talk.wait_for_more()
    for node in three.nodes.values():
        node.kill()
    lost = time.time()
    for node in three.nodes.values():
        shutil.rmtree(node.data)
    new = context.node("new", settings=FEW)
    done = await asyncio.to_thread(restore, new, key)
    assert done.returncode == 0, done.stderr
    moment = json.loads(done.stdout)["result"]["timestamp"] // 1000
    await asyncio.to_thread(new.start)
    back = time.time()
    for one in people:
        one.go_to(new)
    await talk.wait_for_more()

    # A new device asks everybody for keys, and nobody gets one that somebody had before.
    phone = await Talker(new, "ben", "phone").login()
    await phone.listen()
    everybody = [*people, phone]
    await until("all know the phone", lambda: all(one.knows(phone) for one in people), phone)
    await talk.end()
    for one in everybody:
        await talk.say(one, f"{one.client.user} says good night on {one.device}")

    with Client(new.port, people[0].client.user_id, people[0].client.access_token) as client:
        kept = {event["event_id"] for event in page_to_start(client, room)}
    gone = [word for word in talk.said.values() if word.event not in kept]
    # An answer that came before the end may have been read after it.
    assert all(word.ended >= moment and word.begun <= lost for word in gone), f"more is lost than since {text}: {gone}"
    after = {text for text, word in talk.said.items() if word.begun > back}
    await until("everybody reads what was said since", lambda: all(after <= one.read for one in people), *everybody)
    closed = {event for one in people for event in one.unread}
    # Their keys were with the nodes, and they were not.
    assert len(closed) <= len(people), f"{len(closed)} messages cannot be read"
    for name, picture in pictures.items():
        for one in people:
            assert await one.open(name) == picture, f"{one.name} sees another picture"
    handed = [key for one in everybody for key in one.handed]
    assert len(set(handed)) == len(handed), "a key was handed out twice"
    for one in everybody:
        await one.client.close()
    context.note(
        f"{len(talk.said)} messages, of which {len(gone)} were lost with the last {lost - moment:.1f} s, "
        f"and {len(closed)} have no key"
    )
