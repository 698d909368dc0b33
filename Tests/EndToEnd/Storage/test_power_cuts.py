"""Simulated power loss while clients send messages.

The data directory is on a dedicated ext4 file system in an image file. Unsynced data is only in
that file system's page cache, so a copy of the image contains what a power loss would leave.
Copying takes time, and blocks copied at different times do not form a valid disk state. The test
therefore stops the server (SIGSTOP) during the copy, and repeats the copy if the device's counters
show a write in the meantime. Copying causes no sync, so unsynced data stays out of the image.
"""

import os
import random
import signal
import time

import pytest

from harness.load import Load
from harness.loop_disk import LoopDisk, require
from harness.node import Missing, Node

# Enough space for the writes between the first and the last power cut, at a few MiB per cut.
DISK_MEGABYTES = 384
DISK_MEGABYTES_LONG = 1_536
COPIES_MAX = 40


@pytest.mark.parametrize("cuts", [pytest.param(4, marks=pytest.mark.ci), 10])
@pytest.mark.timeout(240)
@pytest.mark.long_timeout(3600)
def test_power_loss_under_load_loses_no_acknowledged_message(context, cuts):
    require()
    cuts = context.pick(cuts, 5 * cuts)
    rng = random.Random()
    size = context.pick(DISK_MEGABYTES, DISK_MEGABYTES_LONG)
    disk = LoopDisk(context.scratch / "disk.img", context.scratch / "disk").make(size)
    with disk.mount():
        node = context.node(data=disk.mount_point / "data").start()
        try:
            _cut_power_repeatedly(context, node, disk, cuts, rng)
        finally:
            node.close()


def _cut_power_repeatedly(context, node, disk, cuts, rng):
    load = Load(node)
    syncs, batched = _syncs(node), _entries_synced(node)
    load.begin("power")
    copies = copying = 0
    for number in range(cuts):
        reached = load.history.wait_for(load.history.acknowledged + rng.randrange(20, 150), 30)
        assert reached, f"the load has stalled\n{node.log_tail()}"
        copy = context.scratch / f"cut-{number}.img"
        acknowledged_sends, tries, seconds = _cut(node, disk, load, copy)
        copies += tries
        copying += seconds
        _verify_copy(context, node, copy, load, acknowledged_sends)
        copy.unlink()
    load.stopping = True
    load.end()
    syncs = _syncs(node) - syncs
    batched = _entries_synced(node) - batched
    acknowledged = load.history.acknowledged
    assert syncs > 0, "clients were acknowledged without a synced write"
    assert (
        batched >= acknowledged
    ), f"{acknowledged} sends were acknowledged, {batched:.0f} entries went through a synced write"
    load.check(node.port)
    load.close()
    context.note(
        f"{cuts} cuts, {acknowledged} acknowledged, {syncs:.0f} syncs, "
        f"copies of {copying / cuts * 1000:.0f} ms, {copies} tries"
    )


def _entries_synced(node):
    return node.metric("warbler_log_entries_total")


def _syncs(node):
    return node.metric("warbler_log_syncs_total")


def _cut(node, disk, load, copy):
    """Copies the disk at one instant. Returns the sends acknowledged before, the attempts and the duration."""
    for attempt in range(1, COPIES_MAX + 1):
        os.kill(node.pid, signal.SIGSTOP)
        try:
            acknowledged_sends = load.history.snapshot()
            begun = time.monotonic()
            is_consistent = disk.copy_image(copy)
            seconds = time.monotonic() - begun
        finally:
            os.kill(node.pid, signal.SIGCONT)
        if is_consistent:
            return acknowledged_sends, attempt, seconds
    raise Missing(
        f"The disk image was written to during every attempt to copy it (one copy takes {seconds:.1f} s). "
        "Run the test on an idle machine or a faster disk."
    )


def _verify_copy(context, node, copy, load, acknowledged_sends):
    """Mounts the copy elsewhere and starts a second server on it, with the same key."""
    mount_point = context.scratch / "copy"
    with LoopDisk(copy, mount_point).mount():
        other = Node(context.scratch / "other", data=mount_point / "data")
        other.key.write_text(node.key.read_text())
        context.nodes.append(other)
        try:
            other.start()
            # Only acknowledged sends must be present. Sends that were in flight may be missing.
            load.check(other.port, acknowledged_sends, latest=False, complete=False)
            other.stop()
        finally:
            other.close()
            context.nodes.remove(other)
