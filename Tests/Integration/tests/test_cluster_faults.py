"""What clusters of others were caught with, on real processes: a named test for each story."""

import os
import random
import shutil
import signal

import pytest

from harness import clock
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.history import History, page_to_start
from harness.layer_one import written
from harness.loops import LoopDisk, require
from harness.matrix import Client, now
from harness.network import Network
from harness.people import finish, talk

FEW = {"partitions": {"count": 8}}
#: Bytes of an encrypted file before its content.
HEADER = 4_096
#: Those of them that say something.
FIELDS = 128


def _goes_on(history, count=40, seconds=30):
    """Waits until so many more are answered; the longest time in which nobody was."""
    begun = now()
    assert history.wait_for(history.acknowledged + count, seconds), "people are not answered"
    times = sorted(send.ended for send in history.snapshot() if send.ended > begun)
    return max(later - before for before, later in zip([begun, *times], times))


def _has_all(cluster, node, seconds=60):
    """Waits until nothing is damaged any more: copies of records come one after another."""

    def verify():
        cluster.attend()
        return node.cli("log", "verify", "--json", check=False)

    eventually(verify, "the log is repaired", seconds, until=lambda done: done.returncode == 0)


def _whole(cluster):
    return cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)


@pytest.mark.timeout(240)
def test_cluster_survives_an_isolated_node_a_one_way_partition_and_a_paused_node(context):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        history = History()
        # Those at the other nodes tell how long nobody led.
        room, accounts, talkers = talk(cluster, history, roams=False)
        waits = {"cut off": [], "deaf": [], "stopped": []}
        for _ in range(context.pick(1, 10)):
            for name, times in waits.items():
                _goes_on(history)
                node = cluster.busiest()
                if name == "cut off":
                    network.isolate(node)
                elif name == "deaf":
                    network.deafen(node)
                else:
                    os.kill(node.pid, signal.SIGSTOP)
                times.append(_goes_on(history))
                network.heal()
                os.kill(node.pid, signal.SIGCONT)
                _whole(cluster)
        finish(cluster, talkers, accounts, room, history)
        told = ", ".join(f"{name} {max(times):.2f} s" for name, times in waits.items())
        context.note(f"{history.acknowledged} acknowledged, answered again after at most: {told}")


@pytest.mark.timeout(240)
def test_membership_changes_during_a_partition_lose_no_acknowledged_message(context):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        history = History()
        room, accounts, talkers = talk(cluster, history)
        _goes_on(history)
        lost = cluster.busiest()
        # The founder is called as its machine is; every node has a number.
        number = list(cluster.nodes.values()).index(lost) + 1
        network.isolate(lost)
        _goes_on(history)
        member = next(node for node in cluster.running() if node is not lost)
        # The new one cannot reach the lost one either.
        joining = cluster.make("d")
        network.lose(joining, lost)
        network.lose(lost, joining)
        done = cluster.join(joining, cluster.token("d", member))
        assert done.returncode == 0, done.stdout + done.stderr
        cluster.nodes["d"] = joining.start()
        member.cli("cluster", "remove", str(number), "--yes")
        cluster.wait_until(
            lambda seen: seen["failure_tolerance"] == 1 and seen["nodes"][3]["voter_count"] > 0, member
        )
        _goes_on(history)
        # It took part in nothing of this, and must not count for anything when it is back.
        network.heal()
        lost.wait_clean_exit(60)
        _goes_on(history)
        finish(cluster, talkers, accounts, room, history)


@pytest.mark.timeout(180)
def test_node_removed_while_offline_cannot_rejoin_with_its_old_data(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    _goes_on(history)
    gone = cluster.nodes["c"]
    gone.kill()
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 0)
    cluster.add("d")
    cluster.nodes["a"].cli("cluster", "remove", "c", "--yes")
    _whole(cluster)
    gone.launch()
    gone.wait_clean_exit(60)
    # Once it has said that its keys are destroyed, nobody waits for it any more.
    cluster.wait_until(lambda seen: all(one["name"] != "c" for one in seen["nodes"]))
    # Its folder is of no use, and must not become a server of its own: not even when joining fails.
    for joins in (False, True):
        if joins:
            assert cluster.join(gone, cluster.token("c")[:-2] + "00").returncode != 0
        gone.launch()
        assert gone.wait_exit() == 78
        assert "E-NODE-REMOVED" in gone.log_tail(3) and "warbler cluster add" in gone.log_tail(3)
    # The machine comes back as another node, with nothing of the old one.
    done = cluster.join(gone, cluster.token("c"))
    assert done.returncode == 0, done.stdout + done.stderr
    gone.start()
    cluster.wait_until(lambda seen: seen["nodes_up"] == "4 of 4")
    finish(cluster, talkers, accounts, room, history)


@pytest.mark.timeout(180)
def test_node_with_bit_flips_in_its_log_repairs_itself_from_its_peers(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    # A merge that meets the damage ends the node; its next start reads around it.
    cluster.has_service_manager = True
    chance = random.Random()
    for turn in range(context.pick(3, 30)):
        _goes_on(history, 60)
        node = chance.choice(cluster.running())
        node.kill()
        files = [
            file for file in (node.data / "log").iterdir()
            if file.suffix in (".log", ".sst") and len(written(file)) > HEADER
        ]  # fmt: skip
        hit = chance.choice(files)
        with open(hit, "r+b") as file:
            place = chance.randrange(*(0, FIELDS) if turn % 3 == 1 else (HEADER, len(written(hit))))
            file.seek(place)
            byte = file.read(1)[0]
            file.seek(place)
            file.write(bytes([byte ^ 1 << chance.randrange(8)]))
        cluster.revive(node)
        _whole(cluster)
        assert "accept-loss" not in node.log_text(), "people are sent to give up what others have"
    for attempt in range(4):
        try:
            finish(cluster, talkers, accounts, room, history)
            for node in cluster.running():
                _has_all(cluster, node)
            return
        except OSError:
            # A merge has met the last damage only now, while the node was being asked.
            if attempt == 3:
                raise
            _whole(cluster)


def _out_of_service(node):
    """Why, for each partition that is."""
    with node.connect() as connection:
        said = connection.request("GET", "/readyz").json()
    return [fault["reason"] for fault in said.get("unavailable_partitions", [])]


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_node_with_one_damaged_partition_keeps_running_and_refetches_it(context):
    cluster = Cluster(context, 3, FEW)
    first, second, node = cluster.nodes.values()
    anna = Client.register(first.port, "anna")
    room = anna.create_room()
    _whole(cluster)
    # The room's partition records on, and that is what the node loses.
    log = max((node.data / "log").glob("*.log"), key=lambda path: path.name)
    before = log.read_bytes()
    late = [anna.send(room, f"late{number}", "late") for number in range(20)]
    with anna.twin(node.port) as there:
        assert set(late) <= {event["event_id"] for event in page_to_start(there, room)}
    node.kill()
    log.write_bytes(before)
    # Nobody is there to fetch from: what it says of itself stays as it is.
    first.kill()
    second.kill()
    node.launch()
    cluster.wait_until(lambda _: _out_of_service(node), node)
    reasons = _out_of_service(node)
    assert len(reasons) < FEW["partitions"]["count"], reasons
    assert all("is copying the data from other nodes" in why and "accept-loss" not in why for why in reasons), reasons
    for other in first, second:
        other.launch()
    node.wait_ready()
    _whole(cluster)
    first.kill()
    with anna.twin(node.port) as there:
        late.append(there.send(room, "last", "last"))
        assert set(late) <= {event["event_id"] for event in page_to_start(there, room)}
    _has_all(cluster, node)


@pytest.mark.timeout(180)
def test_node_restarted_with_stale_disks_catches_up_without_loss(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    _goes_on(history)
    node = cluster.busiest()
    node.stop()
    copy = context.scratch / "yesterday"
    shutil.copytree(node.data, copy)
    node.start()
    _whole(cluster)
    _goes_on(history, 100)
    node.kill()
    shutil.rmtree(node.data)
    shutil.copytree(copy, node.data)
    cluster.revive(node)
    _whole(cluster)
    # What only the others knew must not depend on them any more.
    others = [other for other in cluster.running() if other is not node]
    others[0].kill()
    _goes_on(history)
    others[0].start()
    _whole(cluster)
    finish(cluster, talkers, accounts, room, history)


@pytest.mark.timeout(180)
def test_quorum_with_a_clock_an_hour_behind_keeps_serving(context):
    cluster = Cluster(context, 3, FEW)
    late = cluster.nodes["b"]
    clock.restart_off(cluster, late, -3_600)
    assert "too far ahead" not in late.log_text(), "others are blamed for its clock"
    history = History()
    room, accounts, talkers = talk(cluster, history)
    _goes_on(history)
    cluster.busiest().kill()
    # Until the one that died is no witness of the time any more, and beyond.
    end, waits = now() + 12, []
    while now() < end:
        waits.append(_goes_on(history, seconds=8))
    finish(cluster, talkers, accounts, room, history)
    context.note(f"{history.acknowledged} acknowledged, the longest wait {max(waits):.2f} s")


@pytest.mark.timeout(240)
def test_two_nodes_have_no_quorum_after_growing_from_three_to_five(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    for name in "de":
        cluster.add(name)
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 2)
    _goes_on(history)
    nodes = list(cluster.nodes.values())
    for node in nodes:
        node.kill()
    # They were two of three once.
    for node in nodes[:2]:
        node.launch()
    seen = cluster.wait_until(lambda seen: seen["nodes_up"] == "2 of 5", nodes[0])
    assert seen["quorum"] != "yes", seen
    so_far = history.acknowledged
    assert not history.wait_for(so_far + 1, 6), "two of five have decided something"
    for node in nodes[2:]:
        node.launch()
    for node in nodes:
        node.wait_ready()
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 2)
    _goes_on(history)
    finish(cluster, talkers, accounts, room, history)


@pytest.mark.timeout(240)
def test_power_loss_on_one_node_and_then_on_all_loses_no_acknowledged_message(context):
    require()
    disks = {}

    def disk(name):
        made = LoopDisk(context.scratch / f"{name}.img", context.scratch / f"{name}-disk").make(128)
        disks[name] = made.mount()
        return made.mount_point / "data"

    def cut(names):
        """All of them stand still, and their disks stay as they are then: nothing more reaches them."""
        for name in names:
            os.kill(cluster.nodes[name].pid, signal.SIGSTOP)
        for name in names:
            copy = context.scratch / f"{name}.copy"
            # The device is idle a moment later: nobody writes any more.
            while not disks[name].copy_image(copy):
                pass
            cluster.nodes[name].kill()
            disks[name].unmount()
            copy.replace(disks[name].image)
            disks[name].mount()

    try:
        cluster = Cluster(context, 3, FEW, disk=disk)
        history = History()
        room, accounts, talkers = talk(cluster, history)
        for _ in range(context.pick(2, 20)):
            _goes_on(history, 60)
            busiest = cluster.busiest()
            name = next(name for name, node in cluster.nodes.items() if node is busiest)
            cut([name])
            _goes_on(history)
            cluster.revive(busiest)
            _whole(cluster)
        _goes_on(history)
        cut(list(cluster.nodes))
        for node in cluster.nodes.values():
            node.launch()
        for node in cluster.nodes.values():
            node.wait_ready()
        _whole(cluster)
        _goes_on(history)
        finish(cluster, talkers, accounts, room, history)
        context.note(f"{history.acknowledged} acknowledged")
    finally:
        for node in context.nodes:
            node.close()
        for one in disks.values():
            one.unmount()
