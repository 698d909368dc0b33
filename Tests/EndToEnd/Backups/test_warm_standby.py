"""Tests of Specs/Recover/Restore.md#run-a-warm-standby."""

import json
import time

import pytest

from harness import media
from harness.backups import wait_for_backup
from harness.eventually import eventually
from harness.matrix import Client
from harness.messages import read_messages
from harness.regions import RegionalCluster


@pytest.mark.timeout(400)
@pytest.mark.parametrize("count", [1, 3])
def test_standby_does_not_vote_and_takes_over_after_the_main_site_is_lost(context, count):
    cluster = RegionalCluster(context, {"main": count, "standby": 1}, 40)
    if count > 1:
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        cluster.set_policy("main", "zone")
    main, standby = cluster.nodes["main1"], cluster.nodes["standby1"]
    key = str(context.scratch / "recovery")
    main.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", key)
    anna = Client.register(main.port, "anna")
    room = anna.create_room()

    # The main site works without the standby, which catches up afterwards.
    cluster.cut("standby")
    for number in range(20):
        anna.send(room, f"t{number}", f"word {number}")
    content = media.content(100_000)
    place, messages = media.upload(anna, content), read_messages(anna, room)
    cluster.heal()
    wait_for_backup(main)
    status = cluster.wait_until(lambda status: {one["lag_entries"] for one in status["nodes"]} == {0}, main)
    assert [one["voter_count"] for one in status["nodes"] if one["region"] == "standby"] == [0], status
    eventually(lambda: standby.status()["media"]["bytes"] >= len(content), "the standby has the file", 90)
    cluster.wait_until(lambda status: status["quorum"] == "yes", standby)

    cluster.destroy("main")
    lost_at = time.time()
    cluster.wait_until(lambda status: status["quorum"] != "yes", standby)
    plan = json.loads(standby.cli("cluster", "recover", "--json").stdout)
    standby.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    anna = anna.clone(standby.port)
    assert read_messages(anna, room) == messages and media.download(anna, place) == content
    anna.send(room, "after", "we go on")
    context.note(f"writable after {time.time() - lost_at:.0f} s, {lost_at - plan['complete_until'] / 1000:.1f} s at risk")
    standby.cli("backup", "resume", "--recovery-file", key)
    if count > 1:
        standby.cli("cluster", "placement", "--clear")
    assert wait_for_backup(standby)["restorable_until"] > lost_at * 1000
