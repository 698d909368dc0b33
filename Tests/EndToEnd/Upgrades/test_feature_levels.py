"""What the feature level means for a new cluster, and for a node of the previous release."""

import re

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.matrix import Client
from harness.node import NotReady, Release
from harness.upgrades import MARKER_PATH


def test_new_cluster_starts_at_the_highest_level_and_refuses_an_older_machine(context):
    cluster = Cluster(context, 1, FEW, release=Release.NEXT)
    with Client.register(cluster.nodes["a"].port, "alice") as client:
        client.put(MARKER_PATH, {"value": 7})
        assert client.get(MARKER_PATH) == {"value": 7}

    machine = cluster.make("b")
    token = cluster.token("b")
    machine.release = Release.CURRENT
    refused = cluster.join(machine, token)
    assert refused.returncode != 0 and "too old" in refused.stderr, refused.stdout + refused.stderr

    # The refusal has not used up the token.
    machine.release = Release.NEXT
    joined = cluster.join(machine, token)
    assert joined.returncode == 0, joined.stdout + joined.stderr
    machine.start()


def test_older_release_stops_at_a_newer_log_entry_and_the_new_release_resumes(context):
    cluster = Cluster(context, 3, FEW)
    for node in cluster.running():
        node.restart_as(Release.NEXT)
    first, _, last = cluster.running()
    cluster.wait_until(lambda seen: seen["upgrade"]["state"] == "pending")
    first.cli("cluster", "finalize", "--without-backup")
    last.stop()
    with Client.register(first.port, "alice") as client:
        client.put(MARKER_PATH, {"value": 7})

        # Without this edit, the identity file would stop the older release before it reads the log.
        identity = last.data / "identity"
        identity.write_text(identity.read_text().replace("level 4", "level 3"))
        last.release = Release.CURRENT
        with pytest.raises(NotReady) as stopped:
            last.start()
        assert stopped.value.status == 78
        assert re.search(r"E-NODE-VERSION.*Log entry \d+ of partition", last.log_tail())

        last.release = Release.NEXT
        last.start()
        with client.clone(last.port) as there:
            assert there.get(MARKER_PATH) == {"value": 7}
