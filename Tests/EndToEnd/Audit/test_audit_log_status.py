"""What `warbler cluster status` says about the nodes' copies of the audit log."""

import pytest

from harness.cluster import Cluster, has_lost_one_of_three
from harness.defaults import FEW


@pytest.mark.timeout(240)
def test_node_that_is_down_does_not_count_as_identical(context):
    cluster = Cluster(context, 3, FEW)
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 3 of 3 nodes", seconds=120)
    cluster.nodes["c"].kill()
    status = cluster.wait_until(has_lost_one_of_three)
    assert status["audit_log"] == "identical on 2 of 3 nodes" and status["audit_verification"]["matching_nodes"] == 2
