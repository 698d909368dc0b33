"""The server keys rotate online, and the keys of a stolen node are worthless after `cluster remove --compromised`."""

import json
import random
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import content_encryption, file_encryption
from harness.audit_log import audit, line
from harness.backups import backup_status, block_next_base_backup, restore, wait_for_backup
from harness.cluster import Cluster, admit_clients, has_lost_one_of_three
from harness.cluster_chat import check_everywhere, start_chat
from harness.defaults import FEW
from harness.eventually import eventually
from harness.history import History, check_room, page_to_start
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.refusals import refusal
from harness.regions import RegionalCluster
from harness.remote_cli import PUBLIC
from harness.thief import Thief

KILLS = 10


def _keys(node):
    return json.loads(node.cli("keys", "status", "--json").stdout)


def _decrypts(files, keys, room, event):
    """Returns whether the keys decrypt a message in the files, with any of them as the generation's secret."""
    bodies = content_encryption.bodies(files, event)
    assert bodies, "the files do not contain the message"
    return any(
        content_encryption.open_body(sealed, room_key, user_key, room, event, "m.room.message", generation)
        for room_id, user_id, sealed in bodies
        for room_key in keys.get(room_id, ())
        for user_key in keys.get(user_id, ())
        for generation in {None}.union(*keys.values())
    )


def _all_keys(node, files):
    return content_encryption.unwrap_all(files, content_encryption.wrap_keys(node))


@pytest.mark.timeout(180)
def test_thief_cannot_sign_in_join_or_decrypt_later_messages(context):
    cluster = Cluster(context, 3, {**FEW, "server": PUBLIC, "limits": None})
    node, stolen = cluster.nodes["a"], cluster.nodes["c"]
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    anna.send(room, "earlier", "earlier")
    audit_key, join_token = audit(node, "status")["verification_key"], cluster.token("d")
    assert "cannot remove itself" in stolen.cli("cluster", "remove", "c", "--compromised", "--yes", check=False).stderr
    assert read_messages(anna.clone(stolen.port), room)
    stolen.kill()
    thief = Thief(context, stolen)
    cluster.wait_until(lambda status: has_lost_one_of_three(status) and status["quorum"])

    output = node.cli("cluster", "remove", "c", "--compromised", "--yes").stdout
    assert "attacker can still read" in output and "you must replace" in output
    assert _keys(cluster.nodes["b"])["compromised_generations"] and "warnings" not in output

    for survivor in cluster.running():
        assert not thief.can_sign_in(survivor.port, anna.user)
    with pytest.raises(Refused, match="M_UNKNOWN_TOKEN"):
        anna.sync()
    assert cluster.join(cluster.make("d"), join_token).returncode != 0
    assert audit(node, "status")["verification_key"] != audit_key

    # The keys of future rooms and users were already on the stolen disk too.
    anna, ben = Client.login(node.port, anna.user), Client.register(node.port, "ben")
    later = [(where, who.send(where, "later", "later")) for who, where in ((anna, room), (ben, ben.create_room()))]
    assert [content["body"] for _, content in read_messages(anna, room) if "body" in content] == ["earlier", "later"]
    assert read_messages(ben, later[1][0])
    stolen.launch()
    stolen.wait_clean_exit(60)
    assert cluster.status(node)["nodes_up"] == "2 of 2"

    # The thief obtains every later log entry and row, including the wrapped keys.
    node.kill()
    files = file_encryption.open_all(node)
    for message in later:
        assert _decrypts(files, _all_keys(node, files), *message)
        assert not _decrypts(files, thief.keys | _all_keys(thief, files), *message)


@pytest.mark.timeout(180)
def test_compromised_removal_completes_for_a_node_that_was_removed_and_replaced(context):
    cluster = Cluster(context, 3, FEW)
    node = cluster.nodes["a"]
    node.cli("cluster", "remove", "c", "--compromised", "--yes")
    cluster.nodes["c"].wait_clean_exit(60)
    node.cli("cluster", "remove", "c", "--compromised", "--yes")
    assert cluster.join(cluster.nodes["c"], cluster.token("c")).returncode == 0
    replacement = cluster.nodes["c"].start()
    refused = node.cli("cluster", "remove", "c", "--compromised", "--yes", check=False)
    assert "3 (removed), 4 (member)" in refused.stderr
    node.cli("cluster", "remove", "3", "--compromised", "--yes")
    eventually(lambda: _keys(replacement)["compromised_generations"] == 3, "the new node has all generations")


@pytest.mark.timeout(300)
@pytest.mark.parametrize("backup", ["none", "with the new keys", "without a new base backup"])
def test_quorum_loss_recovery_does_not_trust_keys_whose_replacement_the_survivor_missed(context, backup):
    cluster = Cluster(context, 3, {**FEW, "server": PUBLIC, "limits": None})
    node, survivor, other = cluster.nodes.values()
    anna = Client.register(survivor.port, "anna")
    has_backup, target = backup != "none", context.scratch / "backup"
    recovery = ["--recovery-file", str(context.scratch / "recovery")]
    if has_backup:
        node.cli("backup", "start", str(target), *recovery)
        wait_for_backup(survivor)
    survivor.stop()
    cluster.wait_until(lambda status: has_lost_one_of_three(status) and status["quorum"] == "yes", node)
    anna.clone(node.port).sync()
    if backup == "without a new base backup":
        block_next_base_backup(target)
    options = recovery if backup == "with the new keys" else []
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes", *options, timeout=120)
    if has_backup:
        rotated = time.time() * 1_000
        eventually(lambda: (backup_status(node)["targets"][0].get("restorable_until") or 0) > rotated, "the backup advances", 60)
    node.kill()
    other.kill()
    survivor.launch()
    cluster.wait_until(lambda status: status["quorum"] != "yes", survivor)

    if has_backup:
        refused = survivor.cli("cluster", "recover", "--yes", "--not-compromised", check=False, timeout=120)
        assert "cannot verify" in refused.stderr
    else:
        assert "if a node was stolen" in survivor.cli("cluster", "recover", "--yes", check=False).stderr
    answer = ["--not-compromised", "--force"] if has_backup else ["--compromised"]
    survivor.cli("cluster", "recover", "--yes", *answer, timeout=120)
    admit_clients(survivor)
    assert _keys(survivor)["compromised_generations"] == 1
    with anna.clone() as client, pytest.raises(Refused, match="M_UNKNOWN_TOKEN"):
        client.sync()
    Client.login(survivor.port, anna.user).create_room()


@pytest.mark.timeout(300)
@pytest.mark.parametrize(("has_regions", "has_backup"), [pytest.param(False, False, marks=pytest.mark.ci), (False, True), (True, True)])
def test_recovery_does_not_undo_the_revocations_that_the_survivor_missed(context, has_regions, has_backup):
    if has_regions:
        cluster = RegionalCluster(context, {"eu": 3}, 0, FEW)
        cluster.set_policy("eu", "zone")
    else:
        cluster = Cluster(context, 3, FEW)
    node, survivor, other = cluster.nodes.values()
    anna, bert = (Client.register(survivor.port, name) for name in ("anna", "bert"))
    cluster.token("leaked")
    node.cli("access", "deny", "192.0.2.0/24")
    rules = survivor.cli("access", "list").stdout
    if has_backup:
        node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(context.scratch / "recovery"))
    survivor.stop()
    cluster.wait_until(lambda status: has_lost_one_of_three(status) and status["quorum"] == "yes", node)
    node.cli("user", "logout", "anna")
    node.cli("user", "lock", "bert")
    node.cli("cluster", "token", "revoke", "leaked")
    if has_backup:
        wait_for_backup(node)
    node.kill()
    other.kill()
    survivor.launch()
    cluster.wait_until(lambda status: status["quorum"] != "yes", survivor)

    recover = ["cluster", "recover", "--yes", "--not-compromised"]
    if has_backup:
        # A damaged file is no evidence of a theft.
        (context.scratch / "backup" / "erased-keys").write_bytes(b"")
        recover.append("--force")
        assert "cannot be used with --force" in survivor.cli(*recover, "--keep-sessions", check=False).stderr
    assert "warbler guide Restore#admit-clients" in survivor.cli(*recover, timeout=120).stdout
    assert _keys(survivor)["compromised_generations"] == 0
    assert "leaked" not in survivor.cli("cluster", "token", "list").stdout
    assert refusal(Client.login, survivor.port, bert.user).status == 403
    assert "refuse all clients" in survivor.cli("status").stdout
    survivor.cli("user", "lock", "bert")
    admit_clients(survivor)
    assert "refuse all clients" not in survivor.cli("status").stdout
    assert "192.0.2.0/24" in rules and survivor.cli("access", "list").stdout == rules
    assert refusal(Client.login, survivor.port, bert.user).errcode == "M_USER_LOCKED"
    with anna.clone() as client:
        refused = refusal(client.sync)
    assert refused.errcode == "M_UNKNOWN_TOKEN" and refused.response_body["soft_logout"]
    Client.login(survivor.port, anna.user).create_room()


@pytest.mark.timeout(120)
def test_single_node_replaces_compromised_keys_under_a_new_wrap_key(context):
    node = context.node(settings=FEW).start()
    room = Client.register(node.port, "anna").create_room()
    node.kill()
    thief = Thief(context, node)
    node.start().cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    event = Client.login(node.port, "anna").send(room, "later", "later")
    node.cli("audit", "export", str(context.scratch / "export"))
    node.kill()
    files = file_encryption.open_all(node)
    assert _decrypts(files, _all_keys(node, files), room, event)
    assert not _decrypts(files, thief.keys | _all_keys(thief, files), room, event)


@pytest.mark.timeout(120)
def test_data_of_every_generation_is_usable_until_it_is_erased(context):
    node = context.node(settings=FEW).start()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    room = ben.create_room(invite=[anna.user])
    anna.join(room)
    audit_key, word = audit(node, "status")["verification_key"], "w" + secrets.token_hex(4)
    for number in range(3):
        event = anna.send(room, f"m{number}", f"{word} {number}")
        reaction = {"m.relates_to": {"rel_type": "m.annotation", "event_id": event, "key": "+"}}
        anna.put(anna.room_path(room, f"send/m.reaction/r{number}"), reaction)
        anna.set_account_data(f"org.example.{number}", {"n": number})
        node.cli("keys", "rotate", "--cluster")
        with pytest.raises(Refused, match="M_DUPLICATE_ANNOTATION"):
            anna.put(anna.room_path(room, f"send/m.reaction/again{number}"), reaction)
    anna.put(f"/_matrix/client/v3/profile/{anna.user}/displayname", {"displayname": "Rotated"})
    eventually(lambda: ben.state(room, "m.room.member", anna.user)["displayname"] == "Rotated", "the name changes")
    assert [anna.account_data(f"org.example.{number}")["n"] for number in range(3)] == [0, 1, 2]
    found = ben.post("/_matrix/client/v3/search", {"search_categories": {"room_events": {"search_term": word}}})
    assert len(found["search_categories"]["room_events"]["results"]) == 3
    node.cli("user", "lock", "anna")
    line(node, "user.lock", subject=anna.user)
    assert audit(node, "status")["verification_key"] == audit_key

    node.cli("user", "deactivate", "anna", "--erase", "--yes")
    assert word not in json.dumps(page_to_start(ben, room))
    ben.send(room, "kept", "still readable")
    node.cli("rebuild")
    node.kill()
    node.start()
    assert "still readable" in json.dumps(page_to_start(ben.clone(), room))
    assert _keys(node)["server_key_generation"] == 3


@pytest.mark.timeout(600)
def test_kills_during_rotations_lose_nothing_and_backups_still_restore(context):
    cluster, history, rng = Cluster(context, 3, FEW), History(), random.Random(1)
    nodes = list(cluster.nodes.values())
    recovery, snapshot = context.scratch / "recovery", context.scratch / "snapshot"
    nodes[0].cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(recovery))
    room, accounts, senders = start_chat(cluster, history)
    assert history.wait_for(10, 60)
    early = history.snapshot()
    nodes[0].cli("snapshot", "export", str(snapshot), "--recovery-file", str(recovery))

    def kill_during(*command):
        """Runs a command once to measure it, and again while a node is killed. Returns the generation of the first run."""
        caller, victim, began = rng.choice(nodes), rng.choice(nodes), time.monotonic()
        generation = json.loads(caller.cli(*command, "--json").stdout)["server_key_generation"]
        duration = time.monotonic() - began
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(caller.cli, *command, check=False, timeout=150)
            time.sleep(duration * rng.uniform(0.3, 1))
            victim.kill()
            running.result()
        cluster.revive(victim)
        for node in nodes:
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1, node)
        assert _keys(victim)["server_key_generation"] >= generation
        return generation

    generations = []
    for _ in range(KILLS):
        generations.append(kill_during("keys", "rotate", "--cluster"))
        assert history.wait_for(history.acknowledged + 10, 60)
    assert generations == sorted(set(generations))
    for sender in senders:
        sender.end()
    check_everywhere(cluster, accounts, room, history)

    # The recovery file and the sessions date from before the rotations.
    wait_for_backup(nodes[0])
    for name, source, sends in (("backup", None, history.sends), ("early", snapshot, early)):
        new = context.node(name, settings=FEW)
        result = restore(new, recovery, source)
        assert result.returncode == 0, result.stderr
        with accounts[0].clone(new.start().port) as client:
            check_room(page_to_start(client, room), sends, source is None)
        new.stop()

    for _ in range(context.pick(3, KILLS)):
        kill_during("keys", "rotate", "--cluster", "--compromised", "--yes")
    check_everywhere(cluster, [Client.login(nodes[0].port, accounts[0].user)], room, history)
