"""The working-day scenario on three nodes, with backups, snapshots and random kills.

In the long tier, 2,000 users work for an hour. WARBLER_SOAK_SECONDS and WARBLER_SOAK_USERS shorten a trial.
"""

import json
import os
import random
import statistics
import time

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.load_generators import run
from harness.node import binary
from harness.raft_snapshots import data_partitions
from harness.working_day import SETTINGS, WorkingDay

HOUR = 3_600
MIB = 1 << 20
#: The largest permitted ratio of the median memory in the last quarter of an hour to that in the quarter before.
MEMORY_GROWTH_MAX = 1.05


def snapshot_progress(node):
    return sum(partition["snapshot_index"] for partition in data_partitions(node).values())


@pytest.mark.timeout(300)
@pytest.mark.long_timeout(2 * HOUR)
def test_working_day_soak_loses_nothing(context, load_generators):
    seconds = int(os.environ.get("WARBLER_SOAK_SECONDS", context.pick(24, HOUR)))
    users = int(os.environ.get("WARBLER_SOAK_USERS", context.pick(30, 2_000)))
    seed = random.randrange(1 << 32)
    context.note(f"seed {seed}")
    rng = random.Random(seed)
    settings = SETTINGS | {
        "testing": {"snapshot_interval_seconds": max(1, seconds // 6)},
        # With the default sizes, these buffers would fill for most of the hour and hide a leak.
        "storage": {
            "cache_budget_bytes": 96 * MIB,
            "log_write_buffer_bytes": 16 * MIB,
            "state_write_buffer_bytes": 16 * MIB,
        },
    }
    cluster = Cluster(context, 3, settings)
    # A restart would hide a leak, so one node is never killed.
    survivor, *victims = nodes = cluster.running()
    key = context.scratch / "recovery"
    survivor.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(key))
    flags = ["-seed", seed, "-day-failover", "-drain", "60s", "-day-interval", context.pick("10s", "5m")]
    urls = [node.url for node in nodes]
    day = WorkingDay(context, load_generators / "mxload", urls, users, seconds, seconds / 12, *flags)
    began, first_snapshot = time.monotonic(), snapshot_progress(survivor)

    memory, kills = [[], [], [], []], 0

    def work_for(duration):
        """Samples the survivor's memory. Returns false if the day has ended."""
        end = time.monotonic() + duration
        while time.monotonic() < end and not day.ended.wait(min(1, duration)):
            memory[min(3, int(4 * (time.monotonic() - began) / seconds))].append(survivor.memory())
        return not day.ended.is_set()

    pause = min(180, seconds / 4)
    while work_for(rng.uniform(0.5, 1.5) * pause):
        if kills % 5 == 0:
            archive = context.scratch / f"archive-{kills}"
            survivor.cli("snapshot", "export", str(archive), "--recovery-file", str(key), timeout=600)
        victim = rng.choice(victims)
        assert victim.is_running(), f"a node exited by itself\n{victim.log_tail()}"
        victim.kill()
        kills += 1
        work_for(rng.uniform(0, pause / 6))
        victim.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1, survivor)

    metrics, problems, _ = day.result()
    quarters = [statistics.median(samples) / MIB for samples in memory if samples]
    context.note(
        f"{users} users, {seconds} s, {metrics['messages']:.0f} messages, {kills} kills, "
        f"delivery p99 {metrics['delivery p99']:.0f} ms, median MiB by quarter {[round(size) for size in quarters]}"
    )
    assert not problems, day.output
    assert cluster.running() == nodes
    assert kills > 0 and metrics["requests repeated on another node"] > 0
    assert snapshot_progress(survivor) > first_snapshot
    eventually(
        lambda: json.loads(survivor.cli("backup", "status", "--json", check=False).stdout),
        "the backup is complete",
        120,
        until=lambda status: status["healthy"] and not status["targets"][0]["pending_entries"],
    )
    run(binary("warbler"), "backup", "verify", "--recovery-file", key)
    # In a shorter run, the caches are still filling.
    if seconds >= HOUR:
        assert quarters[3] <= MEMORY_GROWTH_MAX * quarters[2], f"memory keeps growing: {quarters} MiB"
