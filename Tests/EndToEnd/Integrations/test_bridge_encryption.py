"""End-to-end encryption through the transactions of application services (MSC3202, MSC4203)."""

import asyncio
import secrets
import threading
from contextlib import AsyncExitStack
from types import SimpleNamespace

import pytest
import yaml

from harness.appservice_recorder import start_recorder
from harness.appservices import add_file, add_service, as_user, generate_mautrix_registration, registration, update_file
from harness.cluster import Cluster
from harness.delivery import ATTEMPTS_METRIC, DELIVERY_SETTINGS, integration_status, wait_until_failing, wait_until_idle
from harness.eventually import eventually, eventually_async
from harness.lazy import LazyModule
from harness.matrix import Refused
from harness.messages import ENCRYPTED
from harness.nio_encryption import EncryptingClient, sync_until
from harness.node import SERVER_NAME, free_port
from harness.wire import Transport, secure_ports

aiohttp = LazyModule("aiohttp")
appservice = LazyModule("mautrix.appservice")
appservice_store = LazyModule("mautrix.appservice.state_store.asyncpg")
mautrix_client = LazyModule("mautrix.client")
crypto = LazyModule("mautrix.crypto")
async_db = LazyModule("mautrix.util.async_db")
types = LazyModule("mautrix.types")

V3 = "/_matrix/client/v3"
TO_DEVICE = "de.sorunome.msc2409.to_device"
COUNTS = "org.matrix.msc3202.device_one_time_keys_count"
FALLBACKS = "org.matrix.msc3202.device_unused_fallback_key_types"
MSC3202 = {"org.matrix.msc3202": True}
OLM = "signed_curve25519"


def _upload_keys(client, device, query=""):
    identity = {"user_id": client.user, "device_id": device, "algorithms": [], "keys": {}, "signatures": {}}
    keys = {"one_time_keys": {f"{OLM}:a": "a"}, "fallback_keys": {f"{OLM}:b": "b"}}
    client.post(f"{V3}/keys/upload{query}", {"device_keys": identity, **keys})


def _add_device(ghost, device="D"):
    assert ghost.connection.request("PUT", f"{V3}/devices/{device}?user_id={ghost.user}", {}).status == 201
    _upload_keys(ghost, device, f"?device_id={device}")


def _send(sender, user, number, **content):
    sender.put(f"{V3}/sendToDevice/m.test/{secrets.token_hex(8)}", {"messages": {user: {"*": {"n": number, **content}}}})


def _numbers(messages):
    return [message["content"]["n"] for message in messages]


def _wait_for_field(recorder, key, value):
    recorder.wait_until(lambda: value in [one.get(key) for one in recorder.transactions.values()])


@pytest.mark.ci
def test_service_receives_the_messages_and_key_counts_of_only_its_own_users(context):
    users = [{"regex": "@recorder_.*", "exclusive": True}, {"regex": "@.*", "exclusive": False}]
    node, anna, recorder, ghost, _ = start_recorder(context, namespaces={"users": users}, **MSC3202)
    add_service(context, node, other := registration("irc"))
    foreign = as_user(node, other).register_user("irc_carol")
    for client, device in (ghost, "D"), (ghost, "E"), (foreign, "D"):
        _add_device(client, device)
    wait_until_idle(node)
    recorder.transactions.clear()
    _upload_keys(anna, anna.device)
    lists = "org.matrix.msc3202.device_lists"
    recorder.wait_until(lambda: anna.user in str([one.get(lists) for one in recorder.transactions.values()]))

    for number, client in enumerate((anna, foreign, ghost)):
        _send(anna, client.user, number)
    recorder.wait_until(lambda: recorder.events(TO_DEVICE))
    claims = {anna.user: {anna.device: OLM}, foreign.user: {"D": OLM}, ghost.user: {"D": OLM}}
    anna.post(f"{V3}/keys/claim", {"one_time_keys": claims})
    _wait_for_field(recorder, COUNTS, {ghost.user: {"D": {OLM: 0}, "E": {OLM: 1}}})
    anna.post(f"{V3}/keys/claim", {"one_time_keys": claims})
    _wait_for_field(recorder, FALLBACKS, {ghost.user: {"D": [], "E": [OLM]}})
    message = {"type": "m.test", "sender": anna.user, "content": {"n": 2}, "to_user_id": ghost.user}
    assert recorder.events(TO_DEVICE) == [message | {"to_device_id": device} for device in "DE"]
    assert set(recorder.events(COUNTS)) == {ghost.user}

    intruder = as_user(node, recorder.registration, foreign.user)
    login = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": foreign.user}}
    for method, path, body in [
        ("GET", "sync?device_id=D", None), ("POST", "login", login | {"device_id": "D"}), ("DELETE", "devices/D", {}),
    ]:  # fmt: skip
        with pytest.raises(Refused, match="401|403"):
            intruder.call(method, f"{V3}/{path}", body)
    # A bridge with the same registration can ignore the transactions and use /sync.
    syncs = [anna.sync(), *(client.get(f"{V3}/sync?device_id=D") for client in (foreign, ghost))]
    assert [_numbers(one["to_device"]["events"]) for one in syncs] == [[0], [1], [2]]


@pytest.mark.timeout(300)
def test_messages_arrive_once_and_before_their_event_despite_a_leader_kill_and_an_outage(context):
    cluster = Cluster(context, 3, DELIVERY_SETTINGS)
    _, anna, recorder, ghost, (room,) = start_recorder(context, cluster.nodes["a"], **MSC3202)
    _add_device(ghost)
    held, killed = threading.Event(), threading.Event()

    def hold():
        """Delays the response to the first message, so that the leader dies with it in flight."""
        if recorder.events(TO_DEVICE):
            recorder.status = 503
            held.set()
            killed.wait(60)

    recorder.on_transaction = hold
    attempts = {node: node.metric(ATTEMPTS_METRIC) for node in cluster.running()}
    _send(anna, ghost.user, 0)
    assert held.wait(60)
    for number in range(1, 250):
        _send(anna, ghost.user, number)
    anna.put(anna.room_path(room, "send/m.room.encrypted/1"), {"body": "needs all keys"})
    max(attempts, key=lambda node: node.metric(ATTEMPTS_METRIC) - attempts[node]).kill()
    killed.set()
    cluster.wait_until(lambda status: status["nodes_up"] == "2 of 3")
    assert wait_until_failing(cluster.running()[0])["backlog"] == 251

    recorder.on_transaction, recorder.status = lambda: None, 200
    recorder.wait_for("needs all keys")
    received = [event for one in list(recorder.transactions.values()) for event in one.get(TO_DEVICE, []) + one["events"]]
    assert received[-1]["type"] == "m.room.encrypted"
    assert _numbers(recorder.events(TO_DEVICE)) == list(range(250))


def test_refused_message_is_set_aside_and_delivered_messages_never_fill_the_inbox(context):
    node, anna, recorder, ghost, _ = start_recorder(context, **MSC3202)
    _add_device(ghost)
    recorder.status_for = lambda body: 400 if b"poison" in body else 200
    _send(anna, ghost.user, 1, text="poison")
    _send(anna, ghost.user, 0)
    (refused,) = eventually(lambda: integration_status(node).get("set_aside_events"), "the message is set aside")
    assert {ghost.user, anna.user, "to-device"} <= set(refused.values())
    recorder.wait_until(lambda: recorder.events(TO_DEVICE))
    recorder.status_for = lambda _: 200
    node.cli("integration", "resend", "recorder")
    # The inbox of a device holds 20 MiB.
    for number in range(2, 400):
        recorder.wait_until(lambda count=number: len(recorder.events(TO_DEVICE)) == count)
        _send(anna, ghost.user, number, text="x" * 60_000)
    recorder.wait_until(lambda: _numbers(recorder.events(TO_DEVICE)) == list(range(400)))
    assert node.metric("warbler_to_device_messages_dropped_total") == 0


def _https(node):
    return f"https://127.0.0.1:{secure_ports[node.port][1]}"


class Bridge:
    """A mautrix-python service that never syncs. It has the parts of a bridge with `encryption.appservice`."""

    async def start(self, context, node, service, port):
        self.read, self.key_counts, self.devices = [], [], set()
        self.database = async_db.Database.create(f"sqlite:///{context.scratch}/bridge.db")
        await self.database.start()
        for kind in (crypto.PgCryptoStore, crypto.PgCryptoStateStore):
            await kind.upgrade_table.upgrade(self.database)
        self.service = appservice.AppService(
            server=_https(node), verify_ssl=False, domain=SERVER_NAME, id=service["id"], bot_localpart="bridgebot",
            as_token=service["as_token"], hs_token=service["hs_token"], ephemeral_events=True, encryption_events=True,
            state_store=appservice_store.PgASStateStore(self.database),
        )  # fmt: skip
        # Each event is decrypted at once, so its key must have arrived.
        self.service.synchronous_handlers = True
        self.store, rooms = crypto.PgCryptoStore("", "pickle", self.database), crypto.PgCryptoStateStore(self.database)
        self.client = mautrix_client.Client(
            mxid=self.service.bot_mxid, base_url=_https(node), token=service["as_token"], state_store=rooms,
            client_session=aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False)),
        )  # fmt: skip
        self.machine = crypto.OlmMachine(self.client, self.store, rooms)
        await self.client.create_device_msc4190("BRIDGE", "Bridge")
        await self.machine.load()
        await self.machine.share_keys()
        self.service.otk_handler = self._on_key_counts
        self.service.device_list_handler = self._on_device_lists
        self.service.to_device_handler = self.machine.handle_as_to_device_event
        self.service.matrix_event_handler(self._on_event)
        await self.service.start("127.0.0.1", port)

    async def _on_key_counts(self, counts):
        await self.machine.handle_as_otk_counts(counts)
        self.key_counts.append(counts[self.client.mxid]["BRIDGE"].signed_curve25519)

    async def _on_device_lists(self, lists):
        await self.machine.handle_device_lists(lists)
        for user in lists.changed:
            self.devices.update(await self.store.get_devices(user) or ())

    async def _on_event(self, event):
        if event.type == types.EventType.ROOM_ENCRYPTED:
            self.read.append((await self.machine.decrypt_megolm_event(event)).content.body)

    async def send(self, ghost, room, text, user):
        if not await self.store.get_outbound_group_session(room):
            await self.machine.share_group_session(room, [user])
        content = {"msgtype": "m.text", "body": text}
        encrypted = await self.machine.encrypt_megolm_event(room, types.EventType.ROOM_MESSAGE, content)
        await self.service.intent.user(ghost).send_message_event(room, types.EventType.ROOM_ENCRYPTED, encrypted)

    async def stop(self):
        await self.service.stop()
        await self.client.api.session.close()
        await self.database.stop()


@pytest.mark.timeout(300)
def test_mautrix_service_and_nio_exchange_encrypted_messages_before_and_after_a_move(context):
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, {"partitions": {"count": 4}, "rate_limits": None, "limits": None, "detection": None})

    async def run():
        async with AsyncExitStack() as stack:
            await _converse(context, stack, *cluster.nodes.values())

    asyncio.run(run())


async def _converse(context, stack, a, b, c):
    def device(node, name):
        one = EncryptingClient(SimpleNamespace(url=_https(node)), "alice", name)
        one.client.ssl = False
        stack.push_async_callback(one.client.close)
        return one

    async def answer(question, text, *readers):
        await eventually_async(lambda: question in bridge.read, f"the bridge decrypts {question!r}", 60)
        await bridge.send(ghost, room, text, alice)
        for reader in readers:
            await reader.wait_for({text})

    port, bridge = free_port(), Bridge()
    path = generate_mautrix_registration(context, port)
    service = yaml.safe_load(path.read_text())
    add_file(a, path)
    bot, ghost = (as_user(a, service).register_user(name).user for name in ("bridgebot", "bridge_carol"))
    stack.push_async_callback(bridge.stop)
    await bridge.start(context, b, service, port)
    await bridge.machine.generate_recovery_key()
    phone = await device(c, "phone").register()
    alice = phone.client.user_id
    await phone.listen()
    room = await bridge.service.intent.create_room(invitees=[alice, ghost], initial_state=[ENCRYPTED])
    await phone.client.join(room)
    await sync_until("alice knows the bridge's device", lambda: phone.client.device_store[bot], phone)
    await phone.send_text(room, "question")
    await answer("question", "answer", phone)
    assert 49 in bridge.key_counts, "the bridge has not learned that one of its 50 keys was claimed"

    # The bridge misses a new device and a new room key, and returns on another port with new tokens.
    await bridge.stop()
    laptop = await device(a, "laptop").login()
    await laptop.listen()
    await laptop.send_text(room, "during the move")
    port = free_port()
    path = generate_mautrix_registration(context, port)
    update_file(c, "bridge", path)
    await bridge.start(context, c, yaml.safe_load(path.read_text()), port)
    await eventually_async(lambda: "during the move" in bridge.read, "the bridge decrypts its backlog", 60)

    # The tablet sends nothing, so only a device list can make the bridge encrypt for it.
    tablet = await device(b, "tablet").login()
    await tablet.listen()
    await eventually_async(lambda: tablet.client.device_id in bridge.devices, "the tablet is known", 60)
    await phone.send_text(room, "after the move")
    await answer("after the move", "to all devices", phone, laptop, tablet)
