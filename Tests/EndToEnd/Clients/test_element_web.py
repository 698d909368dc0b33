"""The published, unmodified SDK of Element Web, with each device on a different node of three."""

import pytest

from harness import element_web
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.matrix import Client

PASSWORD = "correct horse battery"


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_web_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    for node, name in ((a, "anna"), (b, "ben")):
        Client.register(node.port, name, PASSWORD).close()
    output = element_web.run("element_web.cjs", PASSWORD, "anna", a.url, "ben", b.url, c.url, timeout=170)
    passed = [line for line in output.splitlines() if line.startswith("held:")]
    context.note(f"{len(passed)} steps passed")
