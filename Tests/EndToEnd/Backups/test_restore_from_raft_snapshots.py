"""Restores, recoveries and checks that start from Raft snapshots, because the logs have been truncated."""

import json
import random
import shutil

import pytest

from harness.backups import export_snapshot, restore, take_restore_point, wait_for_backup
from harness.cluster import Cluster
from harness.devices import Phone
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, data_partitions
from harness.refusals import token_refusal
from harness.remote_cli import PUBLIC, RemoteUser, ask

API = "/_matrix/client/v3"
ALGORITHM = "signed_curve25519"
PASSWORD = "a long password"


def _settings(partitions=2, **testing):
    return {
        "partitions": {"count": partitions},
        "rate_limits": {"key_claim_burst": 1_000},
        "testing": {**SHORT_SNAPSHOTS["testing"], **testing},
    }


def _upload_keys(client, names):
    keys = {f"{ALGORITHM}:{name}": {"key": f"key-{name}", "signatures": {}} for name in names}
    client.post(f"{API}/keys/upload", {"one_time_keys": keys})


def _claim(client, owner):
    """Claims a one-time key of the owner's device, and returns its name or None."""
    found = client.post(f"{API}/keys/claim", {"one_time_keys": {owner.user: {owner.device: ALGORITHM}}})
    return next(iter(found["one_time_keys"].get(owner.user, {}).get(owner.device, {})), None)


def _log_in_again(client):
    """Logs in with the client's device ID, which revokes the client's token."""
    again = Client(client.connection.port)
    identifier = {"type": "m.id.user", "user": client.user}
    body = {"type": "m.login.password", "identifier": identifier, "password": PASSWORD, "device_id": client.device}
    again._signed_in(again.post(f"{API}/login", body))
    return again


def _is_logged_in(client, node):
    with client.clone(node.port) as there:
        try:
            there.get(f"{API}/account/whoami")
        except Refused as refused:
            assert refused.status == 401, refused
            return False
    return True


def _chat(node, count=30):
    """Returns a user with unclaimed one-time keys, and a room with `count` messages."""
    anna = Client.register(node.port, "anna")
    _upload_keys(anna, ["a", "b", "c"])
    room = anna.create_room()
    for number in range(count):
        anna.send(room, f"t{number}", f"{number} {random.randbytes(200).hex()}")
    return anna, room


def _check_serves(node, anna, room, messages):
    with anna.clone(node.port) as client:
        assert read_messages(client, room) == messages
        client.send(room, f"again{len(messages)}", "and on we go")
    assert node.cli("rebuild").returncode == 0
    assert node.cli("log", "verify").returncode == 0


@pytest.mark.timeout(90)
def test_snapshot_file_of_truncated_logs_restores_without_its_one_time_keys(context):
    node = context.node("old", settings=_settings()).start()
    anna, room = _chat(node)
    early = take_restore_point()
    anna.send(room, "late", "in the Raft snapshot")
    await_snapshots(node)
    messages = read_messages(anna, room)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(node, file, key)
    assert _claim(anna, anna)
    words = ("snapshot", "export", str(context.scratch / "early"), "--recovery-file", str(key), "--to", early)
    assert "E-RESTORE-TIME" in node.cli(*words, check=False).stderr
    node.stop()

    new = context.node("new", settings=_settings())
    assert "E-RESTORE-TIME" in restore(new, key, file, early).stderr
    done = restore(new, key, file)
    assert done.returncode == 0 and "predates any later erasures" in done.stderr, done.stderr
    _check_serves(new.start(), anna, room, messages)
    assert _claim(anna.clone(new.port), anna) is None


def _observe(anna, rooms):
    """Returns the data that a restore must reproduce."""
    topics = [anna.state(room, "m.room.topic") for room in rooms]
    return [read_messages(anna, room) for room in rooms], topics, anna.account_data("org.example.round")


@pytest.mark.timeout(900)
def test_fifty_random_moments_across_several_snapshots_restore_exactly(context):
    rng = random.Random()
    cluster = Cluster(context, 3, _settings(4, truncation_wait_seconds=600, backup_day_seconds=8))
    nodes = list(cluster.nodes.values())
    key, target = context.scratch / "recovery", context.scratch / "target"
    nodes[0].cli("backup", "start", str(target), "--recovery-file", str(key))
    anna, ben = Client.register(nodes[0].port, "anna"), Client.register(nodes[1].port, "ben")
    rooms = [anna.create_room(preset="public_chat", topic="none") for _ in range(3)]
    for room in rooms:
        ben.join(room)
    wait_for_backup(nodes[0])

    moments, sessions, revoked, sent = [], [], [], []
    for number in range(70):
        for word in range(4):
            room = rng.choice(rooms)
            text = f"{number} {random.randbytes(100).hex()}"
            sent.append((room, rng.choice((anna, ben)).send(room, f"{number}-{word}", text)))
        room, event = sent.pop(rng.randrange(len(sent)))
        anna.put(anna.room_path(room, f"redact/{event}/r{number}"), {})
        anna.set_state(rng.choice(rooms), "m.room.topic", {"topic": f"round {number}"})
        anna.set_account_data("org.example.round", {"number": number})
        if number % 3 == 0:
            device = Client.login(rng.choice(nodes).port, ben.user)
            _upload_keys(device, [f"{number}-{name}" for name in range(30)])
            sessions.append(device)
        assert _claim(anna, rng.choice(sessions))
        if number % 5 == 4:
            revoked.append(sessions.pop(rng.randrange(len(sessions))))
            if number % 2:
                revoked[-1].post(f"{API}/logout", {})
            else:
                _log_in_again(revoked[-1]).close()
        observed = _observe(anna, rooms)
        moments.append((take_restore_point(), observed, list(sessions)))
    wait_for_backup(nodes[0])
    snapshots = nodes[0].metric("warbler_raft_snapshots_total")
    assert snapshots > 10, "the logs were hardly truncated"
    drill = json.loads(nodes[1].cli("backup", "drill", "--json", timeout=120).stdout)
    assert drill["messages_decrypted"] > 0, drill
    for node in nodes:
        node.kill()

    for number, (moment, observed, devices) in enumerate(rng.sample(moments, 50)):
        new = context.node(f"new{number}", settings=_settings(4))
        # Later redactions are kept by default. None follows the last moment.
        done = restore(new, key, moment=moment, options=["--discard", "redaction"] if moment != moments[-1][0] else [])
        assert done.returncode == 0 and "retention resume" in done.stderr, done.stderr
        new.start()
        with anna.clone(new.port) as client:
            assert _observe(client, rooms) == observed, moment
            for device in devices:
                assert _is_logged_in(device, new) == (device not in revoked), moment
                assert _claim(client, device) is None, moment
        assert not any(_is_logged_in(device, new) for device in revoked), moment
        assert new.cli("rebuild").returncode == 0
        new.stop()
        shutil.rmtree(new.data)
    context.note(f"{snapshots:.0f} Raft snapshots, {len(list(target.glob('base/*')))} base objects")


@pytest.mark.timeout(180)
def test_revoked_refresh_tokens_cli_sessions_and_openid_tokens_stay_invalid_after_a_restore(context):
    settings = _settings(truncation_wait_seconds=600) | {"server": PUBLIC}
    node = context.node("old", settings=settings).start()
    olga = RemoteUser(context, node, "olga").create_with_role("owner").log_in()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    phone, tablet = Phone(anna.user, [node.port]), Phone(ben.user, [node.port])
    refresh_tokens = [device.login(refresh_token=True)["refresh_token"] for device in (phone, tablet)]
    openid_token = ben.post(f"{API}/user/{ben.user}/openid/request_token", {})["access_token"]
    cli_token = olga.token

    def accepted(server):
        with Client(server.port) as client:
            user_info = f"/_matrix/federation/v1/openid/userinfo?access_token={openid_token}"
            found = {"OpenID": not token_refusal(lambda: client.get(user_info))}
            for name, token in zip(("replaced", "logged out"), refresh_tokens):
                found[name] = not token_refusal(lambda: client.post(f"{API}/refresh", {"refresh_token": token}))  # noqa: B023
        return found | {"CLI": ask(server, cli_token, "status")[0] != 401}

    assert all(accepted(node).values())
    # The base backup contains the tokens only as rows of Raft snapshots.
    await_snapshots(node)
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    wait_for_backup(node)
    earlier = take_restore_point()
    for _ in range(2):
        phone.use_tokens(phone.refresh())
        phone.sync()
    ben.post(f"{API}/logout/all", {})
    olga.cli("logout")
    await_snapshots(node)
    wait_for_backup(node)
    node.kill()

    for name, moment in (("latest", None), ("earlier", earlier)):
        new = context.node(name, settings=settings)
        done = restore(new, key, moment=moment)
        assert done.returncode == 0, done.stderr
        assert _is_logged_in(anna, new.start())
        found = accepted(new)
        assert not any(found.values()), (name, found)
        new.stop()


@pytest.mark.timeout(180)
def test_last_node_recovers_from_its_raft_snapshots(context):
    three = Cluster(context, 3, _settings())
    survivor = three.nodes["b"]
    anna, room = _chat(survivor)
    await_snapshots(survivor)
    anna.send(room, "late", "after the Raft snapshot")
    messages = read_messages(anna, room)
    for name in "ac":
        three.nodes[name].kill()
    three.wait_until(lambda status: status["quorum"] != "yes", survivor)
    survivor.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    _check_serves(survivor, anna, room, messages)
    assert _claim(anna.clone(survivor.port), anna) is None


@pytest.mark.timeout(180)
def test_recovery_refers_to_a_survivor_that_has_truncated_the_missing_entries(context):
    five = Cluster(context, 5, _settings(truncation_wait_seconds=0))
    behind, ahead = five.nodes["d"], five.nodes["e"]
    anna, room = _chat(ahead, 5)
    behind.kill()
    anna.send(room, "late", "only in a Raft snapshot")
    await_snapshots(ahead)
    messages = read_messages(anna, room)
    for name in "abc":
        five.nodes[name].kill()
    # Without a leader, no node offers a Raft snapshot to the one that is behind.
    ahead.kill()
    for node in (ahead, behind):
        node.launch()
    five.wait_until(lambda status: status["nodes_up"] == "2 of 5" and status["quorum"] != "yes", behind)
    refused = behind.cli("cluster", "recover", "--yes", "--not-compromised", check=False, timeout=120)
    assert refused.returncode == 1 and "more recent data" in refused.stderr, refused
    ahead.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    _check_serves(ahead, anna, room, messages)


@pytest.mark.timeout(120)
def test_node_seeded_with_raft_snapshots_receives_only_the_missing_data(context):
    one = Cluster(context, 1, {"partitions": {"count": 2}, "testing": {"snapshot_log_bytes": 270_000}})
    node = one.nodes["a"]
    # These messages exceed the limit once, so no second Raft snapshot is in progress at the stop.
    anna, room = _chat(node, 600)
    eventually(lambda: any(one["snapshot_index"] for one in data_partitions(node).values()), "a Raft snapshot is taken")
    # Another Raft snapshot after the export would truncate the entries that the new node needs.
    node.stop()
    node.settings["testing"] = {}
    node.write_config()
    anna = anna.clone(node.start().port)
    for number in range(400):
        anna.send(room, f"later{number}", random.randbytes(200).hex())
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(node, file, key)
    anna.send(room, "last", "after the export")
    new = one.make("b")
    done = one.join(new, one.token("b"), "--from", str(file), "--recovery-file", str(key))
    assert done.returncode == 0 and "log entries from" in done.stderr, done.stderr
    one.nodes["b"] = new.start()
    assert any(partition["snapshot_index"] for partition in data_partitions(new).values())
    assert new.metric("warbler_raft_snapshots_installed_total") == 0
    _check_serves(new, anna, room, read_messages(anna, room))
    assert node.metric("warbler_peer_sent_bytes_total") < file.stat().st_size / 4
    new.kill()
    shutil.rmtree(new.data / "state")
    _check_serves(new.start(), anna, room, read_messages(anna, room))


@pytest.mark.timeout(120)
def test_accepted_loss_after_a_raft_snapshot_keeps_the_snapshot(context):
    node = context.node(settings=_settings()).start()
    anna, room = _chat(node)
    await_snapshots(node)
    messages = read_messages(anna, room)
    node.stop()
    node.settings["testing"] = {}
    node.write_config()
    node.start()
    before = context.scratch / "log"
    node.stop()
    shutil.copytree(node.data / "log", before)
    node.start()
    anna.clone(node.port).send(room, "lost", "in the lost end of the log")
    node.stop()
    shutil.rmtree(node.data / "log")
    shutil.copytree(before, node.data / "log")

    offline = ("--config", str(node.config))
    found = json.loads(node.cli("log", "verify", "--json", *offline, check=False).stdout)
    assert "corrupt_snapshots" not in found, found
    losses = {one["loss_id"] for one in found["corrupt"]}
    node.cli("log", "accept-loss", *offline, "--keep-sessions", "--confirm-loss", *losses)
    _check_serves(node.start(), anna, room, messages)
