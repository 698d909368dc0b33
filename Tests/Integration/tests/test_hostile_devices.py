"""What one ordinary account could do to keys, inboxes and files, and to the nodes that keep them."""

import base64
import itertools
import json
import socket
from urllib.parse import quote

import pytest

from harness import media
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.prerequisites import not_installed

from .test_devices import API, ENCRYPTED
from .test_snapshots import FEW

#: Other bytes than those of a K, and the same character to Unicode.
KELVIN = "\u212a"
UPLOADS = {"rate_limits": {"upload_per_second": 10_000, "upload_burst": 10_000}}
_transactions = itertools.count()


def people(context, *names, settings=None):
    node = context.node(settings=FEW | (settings or {})).start()
    return [Client.register(node.port, name) for name in names]


def status(call, *arguments):
    try:
        call(*arguments)
    except Refused as refused:
        return refused.status
    return 200


def login(person, device):
    body = {"type": "m.login.password", "user": person.user, "password": "a long password", "device_id": device}
    token = person.post(API + "/login", body)["access_token"]
    return Client(person.connection.port, person.user, token, device)


def identity(person, device, **keys):
    return {"user_id": person.user, "device_id": device, "keys": keys}


def tell(sender, target, messages):
    sender.put(f"{API}/sendToDevice/m.test/{next(_transactions)}", {"messages": {target.user: messages}})


def inbox(device):
    """Takes all that waits."""
    heard, since = [], None
    while True:
        answer = device.sync(since)
        if "to_device" not in answer:
            return heard
        heard += answer["to_device"]["events"]
        since = answer["next_batch"]


def begin(person, request, *fields):
    """A request whose answer is not taken."""
    wire = socket.socket()
    wire.settimeout(60)
    wire.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    wire.connect(("127.0.0.1", person.connection.port))
    lines = [f"{request} HTTP/1.1", "Host: x", f"Authorization: Bearer {person.token}", *fields]
    wire.sendall("\r\n".join([*lines, "", ""]).encode())
    return wire


@pytest.mark.timeout(180)
def test_unicode_equivalent_device_ids_crash_no_node(context):
    cluster = Cluster(context, 3, FEW)
    mallory = Client.register(cluster.nodes["a"].port, "mallory")
    plain = login(mallory, "K")
    for _ in range(2):
        tell(mallory, mallory, {"K": {}})
    # Were these counted as one device, the plain one would take more messages than were counted for it.
    tell(mallory, mallory, {KELVIN: {}, "K": {}})
    twin = status(lambda: login(mallory, KELVIN).post(API + "/logout", {}))
    assert len(inbox(plain)) == 3
    for node in cluster.nodes.values():
        tell(mallory.twin(node.port), mallory, {"K": {}})
    assert twin == 400


@pytest.mark.timeout(120)
def test_unicode_equivalent_room_id_does_not_match_the_room(context):
    # With one partition, both spellings lead to the same.
    (mallory,) = people(context, "mallory", settings={"partitions": {"count": 1}})
    rooms = (mallory.create_room(room_version="11") for _ in range(200))
    room = next(room for room in rooms if "K" in room)
    twin = room.replace("K", KELVIN)
    mallory.send(room, "1", "said")
    # By this, what she may see of the room is in memory; and what she said is not.
    mallory.state(room, "m.room.create")
    answers = [
        status(mallory.get, mallory.room_path(twin, "messages?dir=b")),
        status(mallory.send, twin, "2", "astray"),
        status(mallory.put, f"{API}/directory/list/room/{quote(twin)}", {"visibility": "public"}),
    ]
    assert answers == [403, 403, 404], answers
    (last,) = mallory.get(mallory.room_path(room, "messages?dir=b&limit=1"))["chunk"]
    assert last["content"].get("body") == "said", last


@pytest.mark.timeout(120)
def test_unicode_equivalent_names_neither_claim_an_alias_nor_hide_a_space_child(context):
    alice, mallory = people(context, "alice", "mallory")
    rooms = (alice.create_room(preset="public_chat") for _ in range(200))
    room = next(room for room in rooms if "K" in room)
    own = mallory.create_room()
    alias, twin = (f"#{letter}itchen:warbler.test" for letter in ("K", KELVIN))
    alice.put(f"{API}/directory/room/{quote(alias)}", {"room_id": room})
    mallory.put(f"{API}/directory/room/{quote(twin)}", {"room_id": own})
    assert status(mallory.set_state, own, "m.room.canonical_alias", {"alias": alias, "alt_aliases": [twin]}) == 400

    top, first = (alice.create_room(creation_content={"type": "m.space"}) for _ in range(2))
    for space, child, order in ((top, first, "a"), (top, room, "b"), (first, room.replace("K", KELVIN), "a")):
        alice.set_state(space, "m.space.child", {"via": ["warbler.test"], "order": order}, child)
    shown = alice.get(f"/_matrix/client/v1/rooms/{quote(top)}/hierarchy")["rooms"]
    assert [one["room_id"] for one in shown] == [top, first, room], shown


@pytest.mark.timeout(120)
def test_unicode_equivalent_request_values_hide_no_results(context):
    alice, mallory = people(context, "alice", "mallory")
    room = alice.create_room()
    alice.set_state(room, "K", {})

    def sliding(person, kind):
        return person.slide({"lists": {"all": {"ranges": [[0, 9]], "required_state": [[kind, ""]]}}})

    def filtered(person, kind):
        wishes = json.dumps({"room": {"timeline": {"types": [kind]}}}, ensure_ascii=False)
        return person.get(f"{API}/sync?filter={quote(wishes)}")

    sliding(mallory, KELVIN)
    filtered(mallory, KELVIN)
    # The twins lie on both sides of where an answer's first piece ends.
    version = alice.post(API + "/room_keys/version", {"algorithm": "a", "auth_data": {}})["version"]
    key = {"first_message_index": 0, "forwarded_count": 0, "is_verified": True, "session_data": {}}
    path = f"{API}/room_keys/keys/{quote(room)}?version={version}"
    alice.put(path, {"sessions": dict.fromkeys([*map(str, range(249)), "K", KELVIN], key)})
    told = [
        sliding(alice, "K")["rooms"][room].get("required_state", []),
        filtered(alice, "K")["rooms"]["join"][room]["timeline"]["events"],
        alice.get(path)["sessions"],
    ]
    assert [*map(len, told)] == [1, 1, 251], [*map(len, told)]


@pytest.mark.timeout(180)
def test_to_device_flood_evicts_only_the_messages_of_its_sender(context):
    alice, bob, mallory = people(context, "alice", "bob", "mallory")
    for _ in range(200):
        tell(alice, bob, {bob.device: {}, "*": {}})
    for _ in range(170):
        tell(mallory, bob, dict.fromkeys([bob.device, "*"], {"x": "x" * 65_000}))
    senders = [message["sender"] for message in inbox(bob)]
    assert senders.count(alice.user) == 400, senders.count(alice.user)
    assert senders.count(mallory.user) < 340


@pytest.mark.timeout(120)
def test_signature_upload_is_limited_before_verification(context):
    (mallory,) = people(context, "mallory")
    for count, expected in (500, 200), (501, 413):
        body = {mallory.user: {str(number): {} for number in range(count)}}
        assert status(mallory.post, API + "/keys/signatures/upload", body) == expected


@pytest.mark.timeout(120)
def test_signatures_of_a_device_are_deleted_with_the_device(context):
    try:
        from Crypto.Signature import eddsa
    except ImportError:
        raise not_installed("The Python package pycryptodome")

    def encode_base64(data):
        return base64.b64encode(data).decode().rstrip("=")

    (alice,) = people(context, "alice")
    secret, name = eddsa.import_private_key(bytes(32)), encode_base64(bytes(32))
    public = encode_base64(secret.public_key().export_key(format="raw"))
    master = {"user_id": alice.user, "usage": ["master"], "keys": {f"ed25519:{name}": name}}
    alice.post(API + "/keys/device_signing/upload", {"master_key": master})

    def phone(key):
        device = login(alice, "P")
        device.post(API + "/keys/upload", {"device_keys": identity(alice, "P", **{"ed25519:P": key})})
        return device

    def told():
        return alice.post(API + "/keys/query", {"device_keys": {alice.user: []}})["master_keys"][alice.user]

    first = phone(public)
    canonical = json.dumps(master, sort_keys=True, separators=(",", ":"))
    signature = encode_base64(eddsa.new(secret, "rfc8032").sign(canonical.encode()))
    vouched = master | {"signatures": {alice.user: {"ed25519:P": signature}}}
    first.post(API + "/keys/signatures/upload", {alice.user: {name: vouched}})
    assert told() == vouched
    first.post(API + "/logout", {})
    phone("another")
    assert told() == master


@pytest.mark.timeout(120)
def test_claimed_keys_count_against_the_daily_write_quota(context):
    (mallory,) = people(context, "mallory", settings={"limits": {"written_mebibytes_per_user_per_day": 1}})
    wishes = {mallory.device: "a"}
    for number in range(10):
        login(mallory, str(number)).post(API + "/keys/upload", {"fallback_keys": {"a:f": "x" * 4_000}})
        wishes[str(number)] = "a"
    mallory.post(API + "/keys/upload", {"one_time_keys": {f"a:{number}": "" for number in range(50)}})
    # Each records 40 kB.
    said = [status(mallory.post, API + "/keys/claim", {"one_time_keys": {mallory.user: wishes}}) for _ in range(50)]
    assert 15 < said.count(200) < 30 and 429 in said, said


@pytest.mark.timeout(120)
def test_banned_user_learns_no_later_membership_from_device_lists(context):
    alice, bob, carol, mallory = people(context, "alice", "bob", "carol", "mallory")
    room = alice.create_room(preset="public_chat", initial_state=[ENCRYPTED])
    bob.join(room)
    mallory.join(room)
    since = mallory.sync()["next_batch"]
    alice.post(alice.room_path(room, "ban"), {"user_id": mallory.user})
    carol.join(room)
    bob.post(bob.room_path(room, "leave"), {})
    answer = mallory.sync(since, timeout=20_000)
    changes = mallory.get(f"{API}/keys/changes?from={quote(since)}&to={quote(answer['next_batch'])}")
    assert answer["device_lists"]["left"] == changes["left"] == [alice.user, bob.user], changes


@pytest.mark.timeout(240)
def test_slow_key_backup_download_does_not_block_other_users(context):
    def backup(person, count):
        version = person.post(API + "/room_keys/version", {"algorithm": "a", "auth_data": {}})["version"]
        key = {"first_message_index": 0, "forwarded_count": 0, "is_verified": True, "session_data": {"x": "x" * 4_000}}
        rooms = {f"!{room}:x": {"sessions": {str(number): key for number in range(count)}} for room in range(2)}
        path = f"{API}/room_keys/keys?version={version}"
        person.put(path, {"rooms": rooms})
        return path, rooms

    alice, mallory = people(context, "alice", "mallory")
    (hers, rooms), (path, _) = backup(alice, 1_125), backup(mallory, 1_125)
    # More than a node holds of answers for everybody.
    wires = []
    for _ in range(32):
        wires.append(begin(mallory, f"GET {path}"))
        wires[-1].recv(12)
    assert alice.get(hers) == {"rooms": rooms}
    for wire in wires:
        wire.close()
    eventually(lambda: status(mallory.get, path) == 200, "closed connections release their slots")


@pytest.mark.timeout(180)
def test_concurrent_media_transfers_per_user_are_limited(context):
    patient = {"limits": {"body_grace_seconds": 120}}
    alice, mallory = people(context, "alice", "mallory", settings=UPLOADS | patient)
    file = media.upload(alice, b"file")
    # Those that are over do not count.
    for _ in range(300):
        media.download(mallory, file)
    wires = []

    def is_refused_after_more():
        assert len(wires) < 800, "there is no end to them"
        wires.extend(begin(mallory, "POST /_matrix/media/v3/upload", "Content-Length: 1000000") for _ in range(20))
        return status(media.download, mallory, file) == 429

    eventually(is_refused_after_more, "the limit on concurrent transfers applies", interval=0.05)
    assert media.download(alice, file) == b"file"
    for wire in wires:
        wire.close()
    eventually(lambda: status(media.download, mallory, file) == 200, "closed connections release their slots")


@pytest.mark.timeout(120)
def test_empty_uploads_count_against_the_media_quota(context):
    (mallory,) = people(context, "mallory", settings=UPLOADS | {"media": {"max_bytes_per_user": 1 << 20}})
    assert [status(media.upload, mallory, b"") for _ in range(101)] == [200] * 100 + [403]


@pytest.mark.timeout(180)
def test_media_replication_respects_the_disk_reserve(context):
    cluster = Cluster(context, 3, FEW)
    mallory = Client.register(cluster.nodes["a"].port, "mallory")
    full = cluster.nodes["c"]
    full.stop()
    full.settings = FEW | {"storage": {"reserve_low_bytes": 1 << 40, "reserve_critical_bytes": 1 << 40}}
    full.write_config()
    full.start()
    file = media.upload(mallory, b"file")
    assert media.download(mallory.twin(cluster.nodes["b"].port), file) == b"file"
    assert status(media.download, mallory.twin(full.port), file) == 503
    assert not list(full.data.glob("media/??/*"))
