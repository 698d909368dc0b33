"""End-to-end encryption between two regions of three nodes, from both sides of a network cut."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import element_web
from harness.apps import App
from harness.checkout import ROOT
from harness.defaults import PASSWORD
from harness.element_x import sdk_environment
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.messages import ENCRYPTED
from harness.regions import RegionalCluster

CLIENT = "/_matrix/client/v3"
ALGORITHM = "signed_curve25519"
FALLBACK = f"{ALGORITHM}:fallback"
REGIONS = ("eu", "asia")


def _cluster(context, settings=None):
    settings = {"partitions": {"count": 4}, **(settings or {})}
    cluster = RegionalCluster(context, dict.fromkeys(REGIONS, 3), 10, settings)
    cluster.set_policy("eu", "zone")
    cluster.network.set_conditions(200)
    return cluster


def _concurrently(action, *lists):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(action, *lists))


def _seconds(action):
    start = time.monotonic()
    action()
    return time.monotonic() - start


class Device(Client):
    """A device that uses the key endpoints directly, so that a test sees every key and message."""

    def publish(self):
        identity = {"user_id": self.user, "device_id": self.device, "algorithms": [], "keys": {}, "signatures": {}}
        one_time = {f"{ALGORITHM}:{self.device}{number}": "key" for number in range(10)}
        keys = {"device_keys": identity, "one_time_keys": one_time, "fallback_keys": {FALLBACK: "key"}}
        self.post(f"{CLIENT}/keys/upload", keys)
        return self

    def devices_of(self, other):
        found = self.post(f"{CLIENT}/keys/query", {"device_keys": {other.user: []}})
        return set(found["device_keys"][other.user])

    def claim(self, other):
        found = self.post(f"{CLIENT}/keys/claim", {"one_time_keys": {other.user: {other.device: ALGORITHM}}})
        (name,) = found["one_time_keys"][other.user][other.device]
        return name

    def share(self, other, number, size=0):
        content = {"number": number, "padding": "x" * size}
        self.put(f"{CLIENT}/sendToDevice/m.test/{number}", {"messages": {other.user: {other.device: content}}})

    def receive_through(self, last, since):
        numbers = []
        while last not in numbers:
            response = self.sync(since, 10_000)
            numbers += [event["content"]["number"] for event in response.get("to_device", {}).get("events", [])]
            since = response["next_batch"]
        return numbers


class Office:
    """A region with its own encrypted room, a user of Element Web and a user of Element X."""

    def __init__(self, context, cluster, region):
        self.context, self.region = context, region
        self.nodes = cluster.in_region(region)
        self.users = [Client.register(self.nodes[0].port, f"{app}-{region}", PASSWORD) for app in ("web", "phone")]
        self.room = self.users[0].create_room(preset="public_chat", name=region, initial_state=[ENCRYPTED])
        self.probe = Device.register(self.nodes[0].port, f"probe-{region}").publish()

    def sign_in(self, node, option):
        """Starts one device with each SDK."""
        web, phone = ([node.url, client.user, PASSWORD, option] for client in self.users)
        program = [sys.executable, ROOT / "Tests/Support/clients/element_x_member.py"]
        folder = self.context.scratch / f"{self.region}{option}"
        apps = [
            App(self.context, element_web.command("element_web_member.cjs", *web), None),
            App(self.context, [*program, folder, *phone], sdk_environment()),
        ]
        for app in apps:
            app("shows", sorted(REGIONS))
            eventually(lambda: self._has_fallback_key(app), "the new device has published its keys")
        return apps

    def _has_fallback_key(self, app):
        with Client(self.nodes[0].port, token=app("token")) as device:
            try:
                return device.sync().get("device_unused_fallback_key_types")
            except Refused as refused:
                # The app refreshes an expired token only with its own next request.
                assert refused.errcode == "M_UNKNOWN_TOKEN", refused
                return None

    def talk(self, senders, readers, topic):
        """Sends a message with a new room key from each sender, waits for the readers, and returns the texts."""
        texts = [f"{topic} {number} in {self.region}" for number in range(len(senders))]
        for sender, text in zip(senders, texts):
            sender("rotates", self.room)
            sender("sends", self.room, text)
        self.read(readers, texts)
        return texts

    def read(self, readers, texts):
        for reader in readers:
            for text in texts:
                reader("reads", self.room, text)

    def work_during_cut(self):
        for token in [app("token") for app in self.apps]:
            with Client(self.nodes[0].port, token=token) as old:
                eventually(
                    lambda: old.connection.request("GET", f"{CLIENT}/account/whoami").status == 401,
                    "the access token expires",
                    interval=1,
                )
        self.nodes[2].stop()
        self.nodes[2].start(120)
        self.new_apps = self.sign_in(self.nodes[2], "--unsigned")
        # The new devices have no Olm session with the other region, so they need its fallback keys.
        self.texts = self.talk(self.new_apps, self.apps, "new device")
        self.texts += self.talk(self.apps, self.apps + self.new_apps, "rotated")
        self.files = [app("uploads", "the minutes") for app in self.apps + self.new_apps]
        self.download(self.files)

    def download(self, files):
        for uri in files:
            path = f"/_matrix/client/v1/media/download/{uri.removeprefix('mxc://')}"
            assert self.probe.connection.request("GET", path).body == b"the minutes"


@pytest.mark.timeout(900)
def test_element_sdks_keep_encrypting_on_both_sides_of_a_cut(context):
    cluster = _cluster(context, {"server": {"refreshable_access_token_lifetime_seconds": 30}})
    eu, asia = offices = [Office(context, cluster, region) for region in REGIONS]
    sides = [(eu, asia), (asia, eu)]
    for office in offices:
        assert cluster.leader_regions()[cluster.partition_of(office.room)] == office.region
        for client in eu.users + asia.users:
            client.join(office.room)
    for office in offices:
        office.apps = office.sign_in(office.nodes[1], "--expiring")
    # Each device learns of the others at the latest from their messages.
    asia.talk(asia.apps, eu.apps, "before")
    eu.talk(eu.apps, eu.apps + asia.apps, "before")
    claimed = [here.probe.claim(there.probe) for here, there in sides]

    cluster.cut("asia")
    _concurrently(Office.work_during_cut, offices)
    for here, there in sides:
        assert here.probe.claim(there.probe) == FALLBACK
        claimed.append(here.probe.claim(here.probe))

    cluster.heal()
    for here, there in sides:
        there.read(here.apps, there.texts)
    cluster.wait_placed()
    for here, there in sides:
        here.download(there.files)
        there.talk(there.apps, here.apps + here.new_apps, "after")
        claimed += [here.probe.claim(there.probe) for _ in range(8)]
        events = here.users[0].get(here.users[0].room_path(here.room, "messages?dir=b&limit=100"))["chunk"]
        sessions = [event["content"]["session_id"] for event in events if event["type"] == "m.room.encrypted"]
        assert len(set(sessions)) == len(sessions) >= 6, "each message has a new room key"
    assert FALLBACK not in claimed and len(set(claimed)) == 20, claimed


@pytest.mark.timeout(900)
def test_keys_need_no_other_region_and_queued_messages_survive_a_crash(context):
    cluster = _cluster(context)
    anna, mei = (Device.register(cluster.nodes[f"{region}1"].port, region).publish() for region in REGIONS)
    lin = Device.register(cluster.nodes["asia1"].port, "lin").publish()
    for owner in anna, mei:
        room = owner.create_room(preset="public_chat", initial_state=[ENCRYPTED])
        for member in anna, mei, lin:
            member.join(room)
    assert anna.devices_of(mei) == {mei.device} and mei.devices_of(anna) == {anna.device}

    phones = [Device.login(cluster.nodes["asia1"].port, "lin") for _ in range(3)]
    steps = {
        "a key upload": Device.publish,
        "a key query": lambda phone: mei.devices_of(phone),
        "a key claim": lambda phone: mei.claim(phone),
        "a message within the region": lambda phone: phone.share(lin, 0),
        "a message to the other region": lambda phone: phone.share(Client(0, anna.user, device="GONE"), 0),
        "a key backup": lambda phone: phone.post(f"{CLIENT}/room_keys/version", {"algorithm": "a", "auth_data": {}}),
    }
    fastest = {name: min(_seconds(lambda: step(phone)) for phone in phones) for name, step in steps.items()}
    context.note(", ".join(f"{name}: {seconds * 1000:.0f} ms" for name, seconds in fastest.items()))

    def use_keys(here, there):
        # The first requests arrive before the nodes have detected the cut.
        start = time.monotonic()
        with here.clone() as other:
            found = _concurrently(lambda call: call(), [lambda: here.claim(there), lambda: Device.devices_of(other, there)])
        assert found == [FALLBACK, {there.device}] and time.monotonic() - start < 3.5
        # Together, the messages exceed the 4 MiB of an ordinary queue.
        here.share(there, 0)
        # No interface shows when the limit on bursts ends, which is after 5 seconds without progress.
        time.sleep(8)
        for number in [*range(80), 5]:
            here.share(there, number, 60_000)
        key = "11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo"
        master = {"user_id": here.user, "usage": ["master"], "keys": {f"ed25519:{key}": key}}
        here.post(f"{CLIENT}/keys/device_signing/upload", {"master_key": master})
        here.put(f"{CLIENT}/profile/{here.user}/displayname", {"displayname": "Busy"})

    # Running clients continue with their tokens. An initial sync would wait until the node has received the backlog.
    since = {client.user: client.sync()["next_batch"] for client in (anna, mei, lin)}
    cluster.cut("asia")
    _concurrently(use_keys, (anna, mei), (mei, anna))
    update = lin.sync(since[lin.user])
    assert mei.user in update["device_lists"]["changed"]
    assert mei.user in lin.get(f"{CLIENT}/keys/changes?from={since[lin.user]}&to={update['next_batch']}")["changed"]

    leader = cluster.leaders(cluster.in_region("asia"))[cluster.partition_of(room)]
    leader.kill()
    leader.start(120)
    mei = Device(leader.port, mei.user, mei.token, mei.device)
    mei.share(anna, 79)
    cluster.heal()
    for here, there in (anna, mei), (mei, anna):
        here.share(there, 80)
        assert there.receive_through(80, since[there.user]) == list(range(81))
    assert max(fastest.values()) < 0.2, f"a request waited for the other region: {fastest}"
