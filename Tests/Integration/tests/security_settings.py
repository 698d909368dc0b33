"""A security setting is enforced, or the node refuses to start."""

import json

from harness.desk import PUBLIC
from harness.node import NotReady
from harness.suite import test


def _security(node):
    return json.loads(node.cli("status", "--json").stdout)["security"]


@test("a node refuses to start with a security setting that it cannot enforce", seconds=60)
def refused(context):
    for number, (settings, named) in enumerate([
        ({"server": {"second_factor_for": "everybody"}}, "server.public_base_url"),
        ({"audit": {"syslog_host": "127.0.0.1", "syslog_ca_file": "missing.pem"}}, "audit.syslog_ca_file"),
    ]):  # fmt: skip
        node = context.node(f"node{number}", settings=settings)
        try:
            node.start()
        except NotReady as problem:
            assert problem.status == 78 and named in node.log_text(), problem
        else:
            raise AssertionError(f"the node started with {settings}")


@test("warbler status shows the effective MFA policy, and the default warns without a login page", seconds=60)
def effective(context):
    node = context.node().start()
    security = _security(node)
    assert security["mfa_required_for"] == "nobody" and "MFA is not enforced" in security["warnings"][0]
    assert "MFA is not enforced" in node.log_text()
    node.stop()
    node.settings = {"server": PUBLIC}
    node.write_config()
    security = _security(node.start())
    assert (security["mfa_required_for"], security["warnings"]) == ("administrators", [])
