"""What `cluster status` reports about each region on both sides of a network cut."""

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import media
from harness.alerts import firing
from harness.backups import backup_status, restore, wait_for_backup, wait_for_files
from harness.eventually import eventually
from harness.groups import run
from harness.matrix import Client
from harness.refusals import refusal
from harness.regions import RegionalCluster, account_region

SETTINGS = {"partitions": {"count": 4}}
WORKING = {"messages": True, "logins": True, "administration": True}
QUEUES = ["queued_to_device_in", "queued_to_device_out", "queued_audit_entries", "pending_locks", "local_blocks"]
UNKNOWN = dict.fromkeys([*WORKING, "queued_to_device_out", "queued_audit_entries", "local_blocks", "entries_not_backed_up"], "unknown")
DAY_SECONDS = 86_400


def send_to_device(sender, recipient, count):
    body = {"messages": {recipient.user: {recipient.device: {}}}}
    for number in range(count):
        sender.put(f"/_matrix/client/v3/sendToDevice/org.example.key/{number}", body)


@pytest.mark.timeout(600)
def test_both_sides_of_a_cut_report_their_queues_and_the_home_region_is_still_backed_up(context):
    world = RegionalCluster(context, {"eu": 3, "asia": 3}, 20, SETTINGS)
    eu, asia, key = world.nodes["eu1"], world.nodes["asia1"], context.scratch / "recovery"

    def expect(node, name, **fields):
        return eventually(
            lambda: next(region for region in world.status(node)["regions"] if region["name"] == name),
            f"{name} has {fields}", 60, until=lambda region: fields.items() <= region.items(), interval=0.5,
        )  # fmt: skip

    def expect_idle():
        wait_for_backup(eu)
        for node in (eu, asia):
            for name in ("eu", "asia"):
                region = expect(node, name, state="connected", entries_not_backed_up=0, **WORKING, **dict.fromkeys(QUEUES, 0))
                assert "autonomy_ends_at" not in region

    assert "regions" not in world.status()
    world.set_policy("eu", "zone")
    anna, _, _, _ = (Client.register(eu.port, name) for name in ("anna", "ben", "carl", "dora"))
    li, _ = (Client.register(asia.port, name) for name in ("li", "wen"))
    assert account_region(eu, "li") == "asia"
    room = anna.create_room()
    expect(eu, "asia", backed_up_until="no backup")
    eu.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    expect_idle()

    world.cut("asia")
    cut_at = time.time()
    expect(eu, "asia", state="unreachable")
    expect(asia, "asia", state="cut_off")
    send_to_device(anna, li, 2)
    send_to_device(li, anna, 3)
    Client.login(asia.port, "li")
    for node, name in ((eu, "wen"), (asia, "ben"), (asia, "carl")):
        node.cli("user", "lock", name)
    expect(eu, "eu", state="connected", **WORKING, queued_to_device_in="unknown", queued_to_device_out=2, pending_locks="unknown")
    expect(asia, "eu", state="unreachable", **UNKNOWN, queued_to_device_in=3, pending_locks=2, backed_up_until="unknown")
    inside = expect(asia, "asia", **WORKING | {"administration": False}, queued_to_device_out=3, local_blocks=2, pending_locks="unknown")
    assert inside["queued_audit_entries"] >= 3 and inside["entries_not_backed_up"] > 0
    text = asia.cli("cluster", "status").stdout
    assert re.search(r"asia:\s+state +cut_off", text) and "Regions#work-during-a-network-cut" in text, text

    # An erasure reads all rooms, so only its first step takes effect during the cut.
    assert "cannot reach" in eu.cli("user", "deactivate", "dora", "--erase", "--yes", check=False).stderr
    assert run(eu, "user.show", name="dora")["deactivated"]
    Client.register(eu.port, "emil")
    event, file = anna.send(room, "1", "during the cut"), media.upload(anna, b"during the cut")
    assert expect(eu, "eu", entries_not_backed_up=0)["backed_up_until"] / 1000 > cut_at
    eventually(lambda: backup_status(eu)["targets"][0]["pending_files"] == 0, "the backup has the file")
    outside = expect(eu, "asia", **UNKNOWN, queued_to_device_in=2, pending_locks=1)
    for region in (inside, outside):
        assert region["backed_up_until"] / 1000 <= cut_at
        assert region["autonomy_ends_at"] / 1000 == pytest.approx(cut_at + DAY_SECONDS, abs=15)

    restored = context.node("restored", settings=SETTINGS)
    done = restore(restored, key)
    assert done.returncode == 0 and "rooms and accounts" in done.stderr, done
    wait_for_files(restored.start())
    with anna.clone(restored.port) as client:
        assert client.get(client.room_path(room, f"event/{event}"))["content"]["body"] == "during the cut"
        assert media.download(client, file) == b"during the cut"
    for name in ("emil", "li"):
        Client.login(restored.port, name)
    assert refusal(Client.login, restored.port, "wen").errcode == "M_USER_LOCKED", "the restore has lost a pending lock"
    restored.stop()
    eventually(lambda: "split_brain" not in eu.status(), "the alarm about the restored copy ends", 60)

    world.heal()
    eventually(lambda: "was erased" in eu.cli("user", "reactivate", "dora", check=False).stderr, "the erasure is completed", 90, interval=1)
    expect_idle()

    world.destroy("asia")
    expect(eu, "asia", state="unreachable")
    with ThreadPoolExecutor() as pool:
        recovery = pool.submit(eu.cli, "cluster", "recover", "--region", "asia", "--yes", timeout=120)
        status = eventually(
            lambda: run(eu, "cluster.status", quick=True), "the recovery is reported",
            until=lambda status: "recovery of region asia" in status["next_step"],
        )  # fmt: skip
        recovery.result()
    assert [region["state"] for region in status["regions"]] == ["connected", "recovering"]
    assert [region["name"] for region in world.status(eu)["regions"]] == ["eu"]
    assert "cannot have its own accounts" in eu.cli("user", "create", "mei", "--generate-password", "--region", "asia", check=False).stderr


@pytest.mark.timeout(600)
def test_alerts_about_nodes_and_backups_fire_during_a_cut(context):
    settings = {"partitions": {"count": 4}, "testing": {"alert_hold_seconds": 3}}
    world = RegionalCluster(context, {"eu": 3, "asia": 3}, 10, settings)
    world.set_policy("eu", "zone")
    eu = world.nodes["eu1"]
    eu.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    wait_for_backup(eu)
    world.cut("asia")
    world.nodes["eu3"].kill()
    eventually(
        lambda: firing(eu), "the alerts fire", 180, interval=1,
        until=lambda alerts: ("node_down", "eu3") in alerts and "backup_stale" in dict(alerts),
    )  # fmt: skip
