"""The recovery of a lost region while the other regions keep serving."""

import itertools
import json
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import media
from harness.audit_log import line
from harness.backups import (
    backup_status,
    export_snapshot,
    restore,
    restore_point,
    verify_backup,
    wait_for_backup,
)
from harness.cluster import admit_clients
from harness.eventually import eventually
from harness.history import page_to_start
from harness.how_to import HowTo
from harness.log_tools import verify_log
from harness.matrix import Client, Refused
from harness.media_store import add_store, local_bytes, store_status, wait_for_eviction, wait_for_offload
from harness.node import NotReady
from harness.refusals import refusal
from harness.regions import RegionalCluster

#: Two shared partitions, and one partition for each of the first two regions.
SETTINGS = {"partitions": {"count": 4}}
#: The pause between two messages of the background load.
PAUSE_SECONDS = 0.3
_numbers = itertools.count()


def _send(client, room):
    number = next(_numbers)
    return client.send(room, f"t{number}", f"message {number}")


def _try_to_send(client, room):
    """Returns the event ID, or None if the room is unavailable."""
    try:
        return _send(client, room)
    except Refused as refused:
        assert refused.status == 503, refused
        return None


def _history(client, room, start=None):
    return {event["event_id"] for event in page_to_start(client, room, start=start)}


def _recover(node, region, *words):
    return json.loads(node.cli("cluster", "recover", "--region", region, "--json", *words, timeout=200).stdout)


def _refusal(node, region):
    done = node.cli("cluster", "recover", "--region", region, "--yes", check=False)
    assert done.returncode != 0, done
    return " ".join(done.stderr.split())


def _wait_until_down(cluster, region, node):
    def is_down(status):
        is_exact = all(one["up"] == (one["region"] != region) for one in status["nodes"])
        return is_exact and "Both are running" not in status["next_step"]

    cluster.wait_until(is_down, node)


def _wait_until_restorable(node):
    now = time.time() * 1000
    eventually(
        lambda: backup_status(node)["targets"][0], "the backup has all earlier writes", 90,
        until=lambda target: (target["restorable_until"] or 0) > now,
    )  # fmt: skip


class Reader:
    """A syncing client that reads earlier history only where the server reports a gap."""

    def __init__(self, client):
        self.client, self.since, self.events = client, None, set()
        #: The number of times that a room arrived with its complete state, as in an initial sync.
        self.complete_rooms = 0
        self.sync()
        self.complete_rooms = 0

    def sync(self):
        response = self.client.sync(self.since)
        for room, section in response.get("rooms", {}).get("join", {}).items():
            timeline = section.get("timeline", {"events": []})
            state = section.get("state", {}).get("events", [])
            self.complete_rooms += any(event["type"] == "m.room.create" for event in state + timeline["events"])
            self.events |= {event["event_id"] for event in timeline["events"]}
            if timeline.get("limited"):
                self.events |= _history(self.client, room, timeline["prev_batch"])
        self.since = response["next_batch"]

    def check_receives(self, events):
        eventually(lambda: self.sync() or events - self.events, "no event is missing", until=lambda left: not left)


class Load:
    """A user who sends to some rooms and syncs in the background."""

    def __init__(self, context, client, rooms):
        self.reader, self.rooms = Reader(client.clone()), rooms
        #: The acknowledged events with their times, and the failed requests with their start times.
        self.sent, self.failures = {}, []
        self.stopping = threading.Event()
        self.work = context.cleanup.enter_context(ThreadPoolExecutor(1)).submit(self._run)
        context.cleanup.callback(self.stopping.set)

    def _run(self):
        for room in itertools.cycle(self.rooms):
            if self.stopping.wait(PAUSE_SECONDS):
                return
            began = time.time()
            try:
                event = _send(self.reader.client, room)
                self.sent[event] = time.time()
                self.reader.sync()
            except Refused as problem:
                self.failures.append((began, problem))

    def stop(self):
        self.stopping.set()
        self.work.result()


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "nodes, goal, lost, surviving",
    [({"eu": 3, "us": 3}, "zone", "us", "eu"), ({"eu": 3, "us": 3, "asia": 1}, "mixed", "eu", "us")],
    ids=["second_region", "home_region"],
)
def test_region_is_recovered_under_load_and_rebuilt_by_following_the_page(context, nodes, goal, lost, surviving):
    cluster = RegionalCluster(context, nodes, 200, SETTINGS)
    page = HowTo("Recover/Failures", "Recover from region loss", {"REGION": lost})
    survivor, doomed = cluster.nodes[f"{surviving}1"], cluster.nodes[f"{lost}1"]
    # An account and a room from before the policy are in shared partitions.
    ben = Client.register(survivor.port, "ben")
    shared = ben.create_room(preset="public_chat")
    cluster.set_policy("eu", goal)
    anna, mei = Client.register(survivor.port, "anna"), Client.register(doomed.port, "mei")
    kept, recovered = anna.create_room(), mei.create_room(preset="public_chat")
    for client, room in (anna, shared), (anna, recovered), (ben, recovered):
        client.join(room)
    key = context.scratch / "recovery"
    survivor.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    add_store(survivor, context.scratch / "store", 1_000)
    content = media.content(20_000)
    file = media.upload(mei, content)
    wait_for_offload(survivor)
    wait_for_eviction(cluster.running(), 1_000)
    load, doomed_load = Load(context, anna, [shared, kept]), Load(context, mei, [recovered])
    traveller = Reader(ben.clone(doomed.port))
    early = _send(mei, recovered)
    before = restore_point()
    _wait_until_restorable(survivor)
    assert "is not lost" in _refusal(survivor, lost)

    cut_at = time.time()
    cluster.cut(lost)
    _wait_until_down(cluster, lost, survivor)
    eventually(lambda: _try_to_send(ben, shared), "the shared room has a leader")
    failover = (cut_at - 2, time.time()) if goal == "mixed" else (0, 0)
    # The traveller's sync token is now beyond the first events that follow the recovery.
    abandoned = {_send(mei, recovered) for _ in range(40)}
    traveller.check_receives(abandoned)
    doomed_load.stop()
    cluster.destroy(lost)
    eventually(
        lambda: backup_status(survivor)["targets"][0]["error"] or "", "the backup continues without the region",
        until=lambda error: f"(region {lost})" in error,
    )  # fmt: skip

    page.run(survivor, "cluster status")
    page.run(survivor, "cluster recover --region")
    plan = _recover(survivor, lost)
    assert (plan["rooms"], plan["accounts"], plan["home_region"]) == (1, int(lost == "us"), surviving), plan
    assert cut_at - 10 < plan["complete_until"] / 1000 < cut_at + 1
    with ThreadPoolExecutor(1) as pool:
        began = time.monotonic()
        command = pool.submit(page.run, survivor, "cluster recover --region REGION --yes")
        late = eventually(lambda: _try_to_send(anna, recovered), "the lost region's room accepts writes", 60)
        seconds = time.monotonic() - began
        command.result()
    print(f"The first write was accepted {seconds:.1f} s after the command.")
    assert seconds < 60
    assert plan["complete_until"] <= _recover(survivor, lost)["complete_until"] < (cut_at + 1) * 1000

    history = _history(anna, recovered)
    promised = {event for event, at in doomed_load.sent.items() if at < plan["complete_until"] / 1000}
    assert promised and promised | {early, late} <= history and not abandoned & history
    traveller.client = ben
    traveller.check_receives(history)
    assert traveller.complete_rooms == 2
    assert media.download(anna, file) == content
    if lost == "us":
        assert refusal(mei.clone(survivor.port).sync).status == 401
    mei = Client.login(survivor.port, "mei")
    after = restore_point()
    last = _send(mei, recovered)
    _wait_until_restorable(survivor)
    load.stop()
    assert [one for one in load.failures if not failover[0] < one[0] < failover[1]] == []
    load.reader.check_receives(history | load.sent.keys())
    assert load.reader.complete_rooms == 0

    wait_for_backup(survivor)
    page.run(survivor, "cluster status")
    page.run(survivor, "backup status")
    assert cluster.status()["placement"]["home_region"] == surviving
    assert set(cluster.leader_regions().values()) <= nodes.keys() - {lost}
    line(survivor, "cluster.recover-region", outcome="succeeded", arg_region=lost)
    verify_log(survivor, 0)
    survivor.cli("rebuild", timeout=120)
    survivor.cli("backup", "drill", timeout=120)
    assert verify_backup(key).returncode == 0
    snapshot = context.scratch / "snapshot"
    export_snapshot(survivor, snapshot, key)
    for name, source, expected in [
        ("before", {"moment": before}, {early}),
        ("after", {"moment": after}, {early, late}),
        ("latest", {}, {early, late, last}),
        ("exported", {"place": snapshot}, {early, late, last}),
    ]:
        node = context.node(name, settings=SETTINGS)
        result = restore(node, key, **source)
        assert result.returncode == 0, result
        with Client.login(node.start().port, "mei") as client:
            assert _history(client, recovered) & (abandoned | {early, late, last}) == expected, name
            _send(client, recovered)
        node.stop()

    page.take("warbler setup --uninstall --purge")
    # An earlier repair would deliver the data in the sockets of the killed nodes.
    cluster.heal()
    new = [cluster.add(f"{lost}{number}") for number in (4, 5, 6)]
    cluster.wait_until(lambda status: all("region" in node for node in status["nodes"]), survivor)
    if goal == "mixed":
        page.run(survivor, "cluster placement --home-region")
    else:
        page.take("warbler cluster placement --home-region")
    cluster.wait_placed()
    page.run(survivor, "cluster placement")
    assert not page.steps
    assert cluster.leader_regions()[cluster.partition_of(recovered)] == lost
    mei = mei.clone(new[0].port)
    assert history | {_send(mei, recovered)} <= _history(mei, recovered)
    assert media.download(mei, file) == content
    wait_for_backup(survivor)


def _two_regions(context, home_nodes=3):
    """Returns a cluster, a node of its home region, and an account and a room of the region `us`."""
    cluster = RegionalCluster(context, {"eu": home_nodes, "us": 3}, 10, SETTINGS)
    cluster.set_policy("eu", "zone")
    home, mei = cluster.nodes["eu1"], Client.register(cluster.nodes["us1"].port, "mei")
    room = mei.create_room()
    _send(mei.clone(home.port), room)
    return cluster, home, mei, room


@pytest.mark.timeout(300)
def test_fenced_region_stops_when_it_returns_and_keeps_its_data(context):
    cluster, home, mei, room = _two_regions(context)
    fenced = cluster.in_region("us")
    cluster.cut("us")
    _wait_until_down(cluster, "us", home)
    _wait_until_down(cluster, "eu", fenced[0])
    assert "No node is in that region" in _refusal(home, "mars")
    assert "Failures#recover-a-region-offline" in _refusal(fenced[0], "eu")
    assert _recover(home, "us", "--yes")["state"] == "complete"
    abandoned = _send(mei, room)

    cluster.heal()
    for node in fenced:
        assert node.wait_exit(60) == 78 and "E-NODE-FENCED" in node.log_text()
    with Client.login(home.port, "mei") as client:
        _send(client, room)
        assert abandoned not in _history(client, room)

    cluster.cut("us")
    for node in fenced:
        with pytest.raises(NotReady, match="status 78"):
            node.start()
    # As the page describes, the discarded writes can be read on a separate server.
    for node in fenced:
        (node.data / "fenced").unlink()
        node.launch()
    for node in fenced:
        node.wait_ready()
    for node in fenced[1:]:
        node.stop()
    cluster.wait_until(lambda status: status["nodes_up"] == "1 of 6", fenced[0])
    fenced[0].cli("cluster", "recover", "--yes", "--not-compromised", timeout=120)
    admit_clients(fenced[0])
    assert abandoned in _history(Client.login(fenced[0].port, "mei"), room)


@pytest.mark.timeout(300)
def test_recovery_signs_out_softly_voids_keys_and_resets_only_lost_tokens(context):
    cluster, home, mei, room = _two_regions(context)
    anna, kai = Client.register(home.port, "anna"), Client.register(mei.connection.port, "kai")
    public = mei.create_room(preset="public_chat")
    anna.join(public)
    mei.post("/_matrix/client/v3/keys/upload", {"one_time_keys": {f"signed_curve25519:{n}": {"key": n} for n in "ab"}})
    claim = {"one_time_keys": {mei.user: {mei.device: "signed_curve25519"}}}
    assert "signed_curve25519" in str(anna.post("/_matrix/client/v3/keys/claim", claim))
    stayer, traveller = Reader(anna.clone()), Reader(anna.clone(mei.connection.port))
    stolen = mei.clone(home.port)
    stayer.check_receives({_send(stolen, public)})
    cluster.cut("us")
    _wait_until_down(cluster, "us", home)
    traveller.check_receives({_send(mei, public) for _ in range(20)})
    assert "signed_curve25519" in str(kai.post("/_matrix/client/v3/keys/claim", claim))
    mei.post("/_matrix/client/v3/logout", {})
    home.cli("user", "lock", "kai")
    cluster.destroy("us")
    assert _recover(home, "us", "--yes")["state"] == "complete"

    refused = refusal(stolen.sync)
    assert (refused.status, refused.response_body["soft_logout"]) == (401, True)
    assert refusal(lambda: Client.login(home.port, "kai")).errcode == "M_USER_LOCKED"
    assert "signed_curve25519" not in str(anna.post("/_matrix/client/v3/keys/claim", claim))
    assert mei.user in anna.sync(stayer.since)["device_lists"]["changed"]
    mei = Client.login(home.port, "mei", device=mei.device)
    assert mei.sync()["rooms"]["join"].keys() == {room, public}
    traveller.client = anna
    events = {_send(mei, public) for _ in range(30)}
    for reader in stayer, traveller:
        reader.complete_rooms = 0
        reader.check_receives(events)
    assert (stayer.complete_rooms, traveller.complete_rooms) == (0, 1)


@pytest.mark.timeout(600)
def test_recovery_survives_a_lost_survivor_a_crash_and_lost_files(context):
    cluster, home, mei, room = _two_regions(context, home_nodes=4)
    file = media.upload(mei, media.content(20_000))
    eventually(lambda: all(local_bytes(node) > 20_000 for node in cluster.running()), "all nodes have the file")
    cluster.destroy("us")
    cluster.nodes.pop("eu4").kill()
    cluster.wait_until(lambda status: status["nodes_up"] == "3 of 7" and "Both" not in status["next_step"], home)
    assert "Start eu4" in _refusal(home, "us")
    removal = home.cli("cluster", "remove", "us1", "--yes", "--force", check=False)
    assert "Failures#recover-from-region-loss" in removal.stderr
    home.cli("cluster", "remove", "eu4", "--yes", "--force")

    words = [*home.release.command("warbler"), "cluster", "recover", "--region", "us", "--yes", "--socket", home.socket]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as command:
        assert command.stderr.readline().startswith("state ")
        for node in cluster.running():
            node.kill()
        assert command.wait() != 0
    for node in cluster.nodes.values():
        # The survivors now have the row of the file without its contents, as after a slow transfer.
        for path in (node.data / "media").glob("*/*"):
            path.unlink()
        node.launch()
    for node in cluster.nodes.values():
        node.wait_ready()
    eventually(lambda: _recover(home, "us")["state"] == "complete", "the recovery continues by itself")
    assert _recover(cluster.nodes["eu2"], "us", "--yes")["files"] == [f"mxc://{file}"]

    mei = Client.login(home.port, "mei")
    event = _send(mei, room)
    media.upload(mei, media.content(20_000, seed=1))
    home.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    wait_for_backup(home)
    eventually(lambda: backup_status(home)["targets"][0]["lost_files"] == 1, "the backup reports the lost file")
    home.cli("backup", "drill", timeout=120)
    for number in (4, 5, 6):
        standby = cluster.add(f"us{number}")
    cluster.wait_placed()
    add_store(home, context.scratch / "store", 1_000)
    wait_for_eviction(cluster.running(), 1_000, seconds=120)
    home.cli("media", "purge", f"mxc://{file}", "--yes")
    eventually(lambda: store_status(home)["healthy"], "the media store is healthy without the lost file", 120)

    # A log with a recovery in its middle also serves a later recovery from quorum loss.
    for node in cluster.running():
        if node is not standby:
            node.kill()
    cluster.wait_until(lambda status: status["nodes_up"] == "1 of 6", standby)
    standby.cli("cluster", "recover", "--yes", "--not-compromised", "--force", timeout=120)
    admit_clients(standby)
    mei = Client.login(standby.port, "mei")
    assert {event, _send(mei, room)} <= _history(mei, room)


@pytest.mark.timeout(600)
def test_backup_continues_when_the_last_other_region_is_cut_off_under_the_mixed_goal(context):
    cluster = RegionalCluster(context, {"eu": 3, "us": 3, "asia": 1}, 10, SETTINGS)
    cluster.set_policy("eu", "mixed")
    home = cluster.nodes["eu1"]
    home.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    cluster.destroy("us")
    _wait_until_down(cluster, "us", home)
    assert _recover(home, "us", "--yes")["state"] == "complete"
    eventually(lambda: home.cli("cluster", "can-stop", "asia1", check=False).returncode == 0, "eu has a majority", 120)
    anna = Client.register(home.port, "anna")
    room = anna.create_room()
    cluster.cut("asia")
    eventually(lambda: _try_to_send(anna, room), "the home region accepts writes")
    _wait_until_restorable(home)
