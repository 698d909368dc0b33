"""Features that read or change accounts, used by accounts outside the home region."""

import pytest

from harness import media, search
from harness.admin_commands import cli_json
from harness.backups import restore, take_restore_point, wait_for_backup, wait_for_files
from harness.eventually import eventually
from harness.groups import COMPANY, assert_members, joined, linked_room, run
from harness.matrix import Client
from harness.media_store import Bucket, add_store, wait_for_eviction, wait_for_offload
from harness.push_gateway import PushGateway
from harness.refusals import refusal
from harness.regions import LabelledCluster, account_region
from harness.remote_cli import PASSWORD
from harness.remotes import start_minio
from harness.retention import DEFERRED, exported_events
from harness.wire import Transport

pytestmark = pytest.mark.timeout(600)

SETTINGS = COMPANY | {"push": {"allowed_private_networks": ["127.0.0.1"]}, "testing": search.CURRENT_INDEX}


class Offices(LabelledCluster):
    """Three nodes in the home region and three in `asia`, with the default limits."""

    def __init__(self, context):
        super().__init__(context, ["eu"] * 3 + ["asia"] * 3, SETTINGS)
        self.place("eu", "zone")
        self.eu, self.asia = self.nodes["a"], self.nodes["d"]
        self._logins = 0
        self.anna = self.user("anna", "eu")

    def user(self, name, region="asia"):
        """Creates an account from the home region, and signs it in at a node of its own region."""
        run(self.eu, "user.create", name=name, password=PASSWORD, region=region)
        assert account_region(self.eu, name) == account_region(self.asia, name) == region
        self._logins += 1
        nodes = [node for key, node in self.nodes.items() if self.regions[key] == region]
        return Client.login(nodes[self._logins % 3].port, name, PASSWORD)

    def rooms_with(self, user):
        """Returns a room of each region, whose members are `user` and Anna."""
        rooms = [creator.create_room(preset="public_chat") for creator in (self.anna, user)]
        assert [run(self.eu, "room.show", room_id=room)["region"] for room in rooms] == ["eu", "asia"]
        user.join(rooms[0])
        self.anna.join(rooms[1])
        return rooms

    def content(self, room, event):
        return self.anna.get(self.anna.room_path(room, f"event/{event}"))["content"]


@pytest.fixture(scope="module")
def offices(module_context):
    module_context.transport = Transport.TLS
    return Offices(module_context)


def download(client, node, uri):
    with client.clone(node.port) as there:
        return there.connection.request("GET", uri.replace("mxc:/", "/_matrix/client/v1/media/download"))


def upload(client, data):
    return client.post("/_matrix/media/v3/upload", data)["content_uri"]


def post_file(client, room, data):
    uri = upload(client, data)
    return uri, search.send(client, room, "contract", msgtype="m.file", url=uri)


def test_groups_add_and_remove_regional_accounts(offices):
    gao, node = offices.user("gao"), offices.eu
    node.cli("group", "create", "Sales")
    node.cli("group", "add", "Sales", "anna", "gao")
    rooms = [linked_room(one, "Sales") for one in (offices.eu, offices.asia)]
    everyone = linked_room(node, "all-staff")
    for room in rooms:
        assert_members(node, room, "anna", "gao")
        gao.send(room, "1", "hello")
    assert "gao" in joined(node, everyone)
    listed = run(node, "user.list", group="Sales")["users"]
    assert [(user["region"], user["groups"]) for user in listed] == [("eu", ["Sales"]), ("asia", ["Sales"])]
    node.cli("group", "remove", "Sales", "gao")
    for room in rooms:
        assert_members(node, room, "anna")
    eventually(lambda: gao.get("/_matrix/client/v3/joined_rooms")["joined_rooms"] == [everyone], "the account has left")
    node.cli("group", "unlink", "all-staff", everyone)


def test_erasure_removes_the_messages_and_files_of_a_regional_account(offices):
    emi = offices.user("emi")
    events = {room: emi.send(room, "1", "personal") for room in offices.rooms_with(emi)}
    uri = upload(emi, b"personal")
    assert download(offices.anna, offices.eu, uri).body == b"personal"
    assert cli_json(offices.eu, "user", "deactivate", "emi", "--erase", "--yes")["erasure"] != DEFERRED
    for room, event in events.items():
        eventually(lambda: offices.content(room, event) == {}, "the message is erased")
        eventually(lambda: joined(offices.eu, room) == {"anna"}, "the account has left")
    for node in (offices.eu, offices.asia):
        eventually(lambda: download(offices.anna, node, uri).status == 404, "the file is removed", 60)
        assert node.cli("user", "create", "emi", "--generate-password", check=False).returncode == 1
    assert refusal(emi.sync).status == 401


def test_legal_hold_defers_the_erasure_of_a_regional_account(offices, tmp_path):
    hui, node = offices.user("hui"), offices.eu
    posted = {room: post_file(hui, room, room.encode()) for room in offices.rooms_with(hui)}
    for room in posted:
        node.cli("hold", "place", room)
    assert cli_json(node, "user", "deactivate", "hui", "--erase", "--yes")["erasure"] == DEFERRED
    for number, (room, (uri, event)) in enumerate(posted.items()):
        assert "legal hold" in node.cli("media", "purge", uri, "--yes", check=False).stderr
        export = tmp_path / str(number)
        node.cli("hold", "export", room, str(export))
        assert exported_events(export)[event]["content"]["url"] == uri
        assert (export / "files" / uri[-24:]).read_bytes() == room.encode()
        node.cli("hold", "lift", room, "--yes")
    for room, (_, event) in posted.items():
        eventually(lambda: offices.content(room, event) == {}, "the deferred erasure is completed", 60)
    eventually(lambda: cli_json(node, "media", "list", "hui")["files"] == [], "the files are removed", 60)


def test_search_finds_regional_accounts_and_their_messages(offices):
    sun = offices.user("sun")
    sun.put(f"/_matrix/client/v3/profile/{sun.user}/displayname", {"displayname": "Sun Yifei"})
    events = {search.send(sun, room, "quarterly forecast") for room in offices.rooms_with(sun)}
    private = search.send(offices.anna, offices.anna.create_room(), "secret forecast")
    for client, visible in ((offices.anna, events | {private}), (sun, events)):
        eventually(lambda: set(search.event_ids(client, "forecast")) == visible, "the messages are found", interval=1)
    found = offices.anna.post("/_matrix/client/v3/user_directory/search", {"search_term": "yifei"})["results"]
    assert [user["user_id"] for user in found] == [sun.user]
    assert [user["user_id"] for user in run(offices.eu, "user.list", search="yifei")["users"]] == [sun.user]


def test_messages_of_both_regions_are_pushed_to_a_regional_account(offices):
    pei = offices.user("pei")
    with PushGateway() as gateway:
        pei.post("/_matrix/client/v3/pushers/set", gateway.pusher("phone"))
        events = {room: offices.anna.send(room, "1", "news") for room in offices.rooms_with(pei)}
        gateway.wait_until(lambda _: set(gateway.events()) >= set(events.values()))
        assert len(gateway.events()) == 2, gateway.notifications
        for room, event in events.items():
            pei.post(pei.room_path(room, f"receipt/m.read/{event}"), {})
        gateway.wait_until(lambda notifications: notifications[-1]["counts"]["unread"] == 0)


def test_restore_returns_regional_accounts_and_keeps_later_revocations(offices, context):
    key, node = context.scratch / "recovery", offices.eu
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key), timeout=120)
    ren, lin = offices.user("ren"), offices.user("lin")
    events = {room: ren.send(room, "1", "kept") for room in offices.rooms_with(ren)}
    uri = upload(ren, b"kept")
    ren.set_account_data("org.example.state", {"value": "earlier"})
    moment = take_restore_point()
    ren.set_account_data("org.example.state", {"value": "later"})
    lin.post("/_matrix/client/v3/logout", {})
    node.cli("user", "lock", "lin")
    offices.user("late")
    wait_for_backup(node)
    node.cli("backup", "drill", timeout=180)
    node.cli("backup", "stop", str(context.scratch / "target"))

    restored = context.node("restored", settings={"partitions": SETTINGS["partitions"]})
    done = restore(restored, key, moment=moment)
    assert done.returncode == 0, done
    wait_for_files(restored.start())
    with ren.clone(restored.port) as client:
        assert client.account_data("org.example.state") == {"value": "earlier"}
    client = Client.login(restored.port, "ren", PASSWORD)
    assert events.keys() <= client.sync()["rooms"]["join"].keys()
    for room, event in events.items():
        assert client.get(client.room_path(room, f"event/{event}"))["content"]["body"] == "kept"
        client.send(room, "2", "after the restore")
    assert download(client, restored, uri).body == b"kept"
    assert run(restored, "user.show", name="lin")["locked"]
    restored.cli("user", "unlock", "lin")
    assert refusal(lin.clone(restored.port).sync).errcode == "M_UNKNOWN_TOKEN"
    # The restore has kept the closed registration of the original.
    assert refusal(Client.register, restored.port, "late").status == 403
    restored.cli("restore", "dismiss", "settings")
    restored.restart_as(restored.release)
    assert refusal(Client.register, restored.port, "ren").errcode == "M_USER_IN_USE"
    Client.register(restored.port, "late").create_room()


def test_media_store_receives_serves_and_purges_the_files_of_a_regional_account(offices):
    mei, size = offices.user("mei"), 1 << 20
    bucket = Bucket(start_minio(offices.context, delay=0))
    earlier, later = (media.content(size, seed) for seed in range(2))
    files = {upload(mei, earlier): earlier}
    add_store(offices.eu, bucket.target, size)
    files[upload(mei, later)] = later
    wait_for_offload(offices.eu)
    wait_for_eviction(offices.running(), size - 1)
    for node in (offices.eu, offices.asia):
        assert all(download(offices.anna, node, uri).body == data for uri, data in files.items())
    count = len(bucket.objects())
    offices.eu.cli("media", "purge", next(iter(files)), "--yes")
    eventually(lambda: len(bucket.objects()) == count - 1, "the purged file has left the store", 120)


@pytest.mark.ci
def test_lost_region_is_recovered_online(context):
    context.transport = Transport.TLS
    offices = Offices(context)
    anna, mei = offices.anna, offices.user("mei")
    room = offices.rooms_with(mei)[1]
    event = anna.send(room, "1", "before the loss")
    assert offices.content(room, event)["body"] == "before the loss"
    for name in "def":
        offices.nodes[name].kill()
    offices.wait_until(lambda status: status["nodes_up"] == "3 of 6" and "Both" not in status["next_step"], offices.eu)
    assert cli_json(offices.eu, "cluster", "recover", "--region", "asia", "--yes")["state"] == "complete"

    assert refusal(mei.clone(offices.eu.port).sync).status == 401
    later = Client.login(offices.eu.port, "mei", PASSWORD).send(room, "2", "after the loss")
    assert [offices.content(room, one)["body"] for one in (event, later)] == ["before the loss", "after the loss"]
