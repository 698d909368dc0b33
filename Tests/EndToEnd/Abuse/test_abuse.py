"""One ordinary account abuses a three-node cluster that has the default limits.

Meanwhile a second user sends, syncs and holds a long poll, alternating between the abuser's node and another
node. That user must be served throughout, memory must return to its baseline, and log growth must stay within
its bound. Each case runs on every transport, and lasts 5 s.
In the long tier it lasts a minute, and the second user's p99 latency must not exceed 100 ms.
"""

import os
import shutil
import time
from pathlib import Path

import pytest

from harness.wire import Transport

from abuser import Abuser
from kinds import KINDS
from neighbour import Neighbour
from world import World

SECONDS, SECONDS_LONG = 5, 60
#: The second user's latency limits in milliseconds: for every request, and for the p99 in the long tier.
LONGEST_WAIT, P99_LONG = 2_000, 100
#: How far a node's memory may exceed its baseline after a case, and how long it may take to fall to that level.
#: The read caches are full by then, and the allocator retains about as much again.
MEMORY_MORE, MEMORY_SECONDS = 400 << 20, 20
IN_CI = ("sliding_syncs_from_scratch",)


def memory(node):
    """Returns the resident set size in bytes."""
    fields = Path(f"/proc/{node.pid}/statm").read_text().split()
    return int(fields[1]) * os.sysconf("SC_PAGE_SIZE")


def appended_bytes(node):
    """Returns the bytes that the node has appended to its logs.

    The size of the log's files is no measure of growth. It includes temporary copies while a Raft snapshot or a
    compaction is in progress, and truncation hides what was written.
    """
    return node.metric("warbler_log_appended_bytes_total")


@pytest.fixture(scope="module")
def world(request, module_context):
    """A new cluster for each transport, because the cases use up the abuser's daily quotas."""
    module_context.transport = request.param
    world = World(module_context)
    yield world
    for node in world.cluster.nodes.values():
        node.close()
        shutil.rmtree(node.root)
    module_context.nodes.clear()


@pytest.fixture(scope="module")
def baseline(world):
    """Each node's memory before the first case."""
    return {node: memory(node) for node in world.cluster.nodes.values()}


@pytest.fixture
def nodes(world):
    """The cluster's nodes. A node that exits during one case is restarted for the next."""
    nodes = list(world.cluster.nodes.values())
    yield nodes
    if world.cluster.running() != nodes:
        world.cluster.has_service_manager = True
        world.cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)


def settle(baseline):
    """Waits for memory to fall, for which there is no event. Returns a description and whether it fell."""
    begun = time.monotonic()

    def excess():
        return max(memory(node) - held for node, held in baseline.items())

    first = now = excess()
    while now > MEMORY_MORE and time.monotonic() < begun + MEMORY_SECONDS:
        time.sleep(0.1)
        now = excess()
    text = f"memory {first / 2**20:+.0f} MiB"
    if first > MEMORY_MORE:
        text += f", {now / 2**20:+.0f} after {time.monotonic() - begun:.1f} s"
    return text, now <= MEMORY_MORE


@pytest.mark.ci
@pytest.mark.serial
@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", [kind for kind in KINDS if kind.name in IN_CI], ids=lambda kind: kind.name)
@pytest.mark.parametrize("world", [Transport.PLAIN], ids=["plain"], indirect=True)
def test_sample_of_abuse_stays_bounded(kind, module_context, world, baseline, nodes):
    check_abuse(kind, module_context, world, baseline, nodes)


@pytest.mark.serial
@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
@pytest.mark.parametrize("world", list(Transport), ids=lambda transport: transport.name.lower(), indirect=True)
def test_abuse_leaves_latency_memory_and_log_growth_bounded(kind, module_context, world, baseline, nodes):
    check_abuse(kind, module_context, world, baseline, nodes)


def check_abuse(kind, module_context, world, baseline, nodes):
    seconds = module_context.pick(SECONDS, SECONDS_LONG)
    appended_before = [appended_bytes(node) for node in nodes]
    neighbour = Neighbour(world, kind.crowd)
    abuser = Abuser(world, kind)
    neighbour.begin()
    abuser.begin()
    time.sleep(seconds)
    try:
        served = neighbour.end()
    finally:
        statuses = abuser.end()
    for node in nodes:
        assert node.is_running(), f"node {node.root.name} has exited"

    checks = []
    for name, waits in served.waits.items():
        p50, p99, longest = (waits[min(int(len(waits) * part), len(waits) - 1)] for part in (0.5, 0.99, 1))
        is_within = longest <= LONGEST_WAIT and (not module_context.long or p99 <= P99_LONG or name == "delivery")
        checks.append((f"{name} {p50:.0f}, {p99:.0f}, {longest:.0f} ms", is_within))
    checks.append(settle(baseline))
    growth = max(appended_bytes(node) - size for node, size in zip(nodes, appended_before))
    bound = kind.log_bytes(seconds)
    checks.append((f"log {growth / 1e6:+.1f} of {bound / 1e6:.1f} MB", growth <= bound))
    module_context.note("; ".join([*(text for text, _ in checks), statuses]))
    exceeded = [text for text, is_within in checks if not is_within]
    assert not exceeded, "; ".join(exceeded)
