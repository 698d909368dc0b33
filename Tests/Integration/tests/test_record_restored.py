"""A restore takes back what was done, and not that it was done."""

import json
import re
import time

import pytest

from harness.browser import Browser
from harness.eventually import eventually
from harness.matrix import Client

from .test_backups import _shipped
from .test_oauth import PASSWORD, six_digits
from .test_snapshots import FEW, restore

BASE = "https://chat.example.org"


def lines(node, action=None):
    only = ["--action", action] if action else []
    return json.loads(node.cli("audit", "list", "--count", "10000", *only, "--json").stdout)["entries"]


def _moment():
    """This second, once it is over."""
    now = time.time()
    time.sleep(1.1 - now % 1)
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(now))


def _restored(context, name, settings, key, moment):
    node = context.node(name, settings=settings)
    done = restore(node, key, moment=moment)
    assert done.returncode == 0 and "audit log" not in done.stderr, done.stderr
    return node.start()


@pytest.mark.timeout(240)
def test_audit_log_keeps_its_newest_entry_across_repeated_restores(context):
    key, target = context.scratch / "recovery", context.scratch / "target"
    node = context.node("first", settings=FEW).start()
    node.create_account("anna", PASSWORD)
    early = _moment()
    locks = 0

    def act(name):
        nonlocal locks
        # Its lines are sealed under a key that no earlier history has.
        node.create_account(name, PASSWORD)
        node.cli("user", "lock", "anna")
        node.cli("user", "unlock", "anna")
        locks += 1
        # The response can precede the audit entry.
        done = eventually(
            lambda: [one for one in lines(node, "user.lock") if one["outcome"] == "succeeded"],
            "the lock is logged", 30, until=lambda done: len(done) >= locks,
        )  # fmt: skip
        assert len(done) == locks, done

    act("ben")
    middle = _moment()
    act("cleo")
    late = _moment()
    # To an earlier moment than the restore before; into a history that a restore had left; to the end.
    for number, moment in enumerate((middle, early, late, None), 1):
        node.cli("backup", "start", str(target), "--recovery-file", str(key))
        before = lines(node)
        _shipped(node)
        node.stop()
        node = _restored(context, f"restored{number}", FEW, key, moment)
        assert lines(node)[: len(before)] == before, f"restore {number} has another record"
        told = [(one["outcome"], one["timeline"]) for one in lines(node, "cluster.restore") if "timeline" in one]
        assert told == [(how, str(n + 2)) for n in range(number) for how in ("started", "succeeded")], told
        assert ("cleo" in node.cli("user", "list").stdout) == (moment in (late, None))
        act(f"new{number}")
    assert any("@new2:" in one.get("subject", "") for one in lines(node)), "a history's keys are gone"
    node.cli("rebuild")


@pytest.mark.timeout(120)
def test_restore_keeps_the_latest_mfa_factors_app_passwords_links_and_locks(context):
    provider = {"idp_id": "company", "idp_name": "Company", "issuer": "https://127.0.0.1:1", "client_id": "warbler", "client_secret": "none"}
    settings = {**FEW, "server": {"public_base_url": BASE, "mfa_required_for": "all"}, "oidc_providers": [provider]}
    key, target = context.scratch / "recovery", context.scratch / "target"
    node = context.node("old", settings=settings).start()
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    Client.register(node.port, "anna", PASSWORD).close()
    browser = Browser([node.port])
    browser.open(f"{BASE}/_matrix/client/unstable/warbler/account")
    browser.fill(user="anna", password=PASSWORD)
    browser.fill(code=six_digits(re.findall(r"<code>([A-Z2-7 ]+)</code>", browser.page.body.decode())[0]))
    browser.fill()
    browser.post("account", do="addAppPassword", name="bot")
    node.cli("user", "link", "anna", "company", "4711")
    invitation = json.loads(node.cli("user", "invite", "ben", "--admin", "--json").stdout)["link"]

    def opens(node):
        seen = json.loads(node.cli("user", "show", "anna", "--json").stdout)
        is_invited = Browser([node.port]).open(invitation).status == 200
        return [seen["mfa_enabled"], seen["app_passwords"], seen["linked_identities"], not seen["locked"], is_invited]

    assert all(opens(node)), opens(node)
    moment = _moment()
    node.cli("user", "unlink", "anna", "company", "4711")
    node.cli("user", "recover", "anna")
    node.cli("user", "lock", "anna")
    node.create_account("ben", PASSWORD)
    assert not any(opens(node)), opens(node)
    _shipped(node)
    node.stop()
    node = _restored(context, "new", settings, key, moment)
    assert "@ben" not in node.cli("user", "list").stdout
    assert not any(opens(node)), opens(node)
