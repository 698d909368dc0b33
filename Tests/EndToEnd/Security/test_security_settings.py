"""A security setting is enforced, or the node refuses to start."""

import pytest

from harness.node import NotReady
from harness.remote_cli import PUBLIC


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_node_refuses_to_start_with_an_unenforceable_security_setting(context):
    for number, (settings, named) in enumerate([
        ({"server": {"mfa_required_for": "all"}}, "server.public_base_url"),
        ({"audit": {"syslog_host": "127.0.0.1", "syslog_ca_file": "missing.pem"}}, "audit.syslog_ca_file"),
        ({"ldap": {"uris": ["ldaps://a"], "base": "dc=a", "ca_file": "missing.pem"}}, "ldap.ca_file"),
        ({"server": PUBLIC, "email": {"smtp_url": "smtp://a", "from": "a@a.org", "ca_file": "missing.pem"}}, "email.ca_file"),
        ({"alerts": {"webhook_url": "https://me:secret@a/"}}, "alerts.webhook_url"),
    ]):  # fmt: skip
        node = context.node(f"node{number}", settings=settings)
        try:
            node.start()
        except NotReady as problem:
            assert problem.status == 78 and named in node.log_text(), problem
        else:
            raise AssertionError(f"the node started with {settings}")
        check = node.cli("config", "check", str(node.config), check=False)
        assert check.returncode == 78 and named in check.stderr


@pytest.mark.timeout(60)
def test_status_shows_the_effective_mfa_policy_and_warns_without_a_login_page(context):
    node = context.node().start()
    security = node.status()["security"]
    assert security["mfa_required_for"] == "none" and "MFA is not enforced" in security["warnings"][0]
    assert "MFA is not enforced" in node.log_text()
    node.stop()
    node.settings = {"server": PUBLIC}
    node.write_config()
    security = node.start().status()["security"]
    (warning,) = security["warnings"]
    assert security["mfa_required_for"] == "administrators" and "The disk is not protected" in warning
