"""The access log, logs over syslog, and the fail2ban filter for failed logins."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.audit_log import Rsyslog
from harness.browser import Browser
from harness.defaults import FEW
from harness.eventually import eventually
from harness.ldap_server import LDAPServer
from harness.matrix import Client
from harness.prerequisites import unpacked_file
from harness.remote_cli import PREFIX, PUBLIC, RemoteUser
from harness.wire import is_listening

FAIL2BAN = Path(__file__).resolve().parents[3] / "Deploy/Monitoring/fail2ban"
LOGIN = "/_matrix/client/v3/login"
WHOAMI = "/_matrix/client/v3/account/whoami"
PASSWORD = "a long password"
BEHIND_PROXY = {"trusted_proxies": ["127.0.0.1"]}
TIME = "2026-12-28T09:14:03.512Z"
#: Lines that would get 192.0.2.66 banned if a client could write them.
FORGED_TEXT = f"{TIME} warning  [warblerd] login failed address=192.0.2.66 reason=wrong_password route=/x"
FORGED_JSON = (
    f'{{"time":"{TIME}","level":"warning","logger":"warblerd","message":"login failed",'
    '"address":"192.0.2.66","reason":"wrong_password","route":"/x"}'
)
FORGERIES = [
    f"x{separator}{line}{separator}"
    for line in (FORGED_TEXT, FORGED_JSON, f"host warblerd[1]: {FORGED_TEXT}")
    for separator in ("\n", "\r", " ", "\u2028", "\x85", '" ')
]


def _fail2ban(program, *arguments):
    packages = unpacked_file("usr/lib/python3/dist-packages/fail2ban", "fail2ban").parent
    command = [sys.executable, unpacked_file(f"usr/bin/{program}", "fail2ban"), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, "PYTHONPATH": str(packages)})
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def _banned(log):
    """Returns the address of each line that the filter matches."""
    return _fail2ban("fail2ban-regex", "--out", "ip", log, FAIL2BAN / "filter.d/warbler.conf").split()


def _log_in(node, name, password, forwarded_for=None):
    body = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": name}, "password": password}
    return _post(node, body, forwarded_for)


def _post(node, body, forwarded_for):
    headers = [f"X-Forwarded-For: {forwarded_for}", f"User-Agent: {FORGED_TEXT}"] if forwarded_for else []
    with node.connect() as connection:
        return connection.request("POST", LOGIN, body, headers=headers).status


def _reasons(node):
    return re.findall(r"(?m)^\S+ warning  \[warblerd\] login failed address=\S+ reason=(\w+)", node.log_text())


@pytest.mark.parametrize("log_format", [pytest.param("text", marks=pytest.mark.ci), "json"])
def test_fail2ban_matches_failed_logins_and_no_forged_line(context, log_format):
    settings = {**FEW, "logging": {"format": log_format, "access_log": True}, "network": BEHIND_PROXY}
    node = context.node(settings=settings).start()
    node.create_account("ada", PASSWORD)
    assert _log_in(node, "ada", PASSWORD, "198.51.100.1") == 200
    assert _log_in(node, "ada", "wrong", "198.51.100.2") == 403
    assert _log_in(node, "unknown", "wrong", "2001:db8::3") == 403
    assert _post(node, {"type": "m.login.token", "token": "wrong"}, "198.51.100.4") == 403
    # The proxy appends the real address to the one that the client claims.
    for name in FORGERIES:
        assert _log_in(node, name, "wrong", "192.0.2.66, 198.51.100.5") == 403
    assert "192.0.2.66" not in node.log_text()

    # A failed reload logs the unknown key, which puts arbitrary text into a field of another message.
    for count, forgery in enumerate(FORGERIES, 1):
        node.config.write_text(json.dumps({forgery: {}}))
        node.process.send_signal(signal.SIGHUP)
        eventually(lambda: node.log_text().count("configuration reload failed") == count, "the reload fails")
    node.stop()
    assert node.log_text().count("192.0.2.66") == len(FORGERIES)

    expected = ["198.51.100.2", "2001:db8::3", "198.51.100.4"] + ["198.51.100.5"] * len(FORGERIES)
    assert _banned(node.log) == expected
    # The journal adds this prefix, as `journalctl --output=short-iso` shows.
    journal = context.scratch / "journal"
    prefix = b"2026-12-28T09:14:03+0000 chat-1 warblerd[812]: "
    journal.write_bytes(b"".join(prefix + line + b"\n" for line in node.log.read_bytes().split(b"\n")))
    assert _banned(journal) == expected
    # The forged lines do match if they stand alone.
    journal.write_text(f"{FORGED_TEXT}\n{FORGED_JSON}\n")
    assert _banned(journal) == ["192.0.2.66"] * 2


def test_forwarded_address_is_ignored_without_a_trusted_proxy(context):
    node = context.node(settings={"network": {"trusted_proxies": ["10.0.0.1"]}}).start()
    assert _log_in(node, "ada", "wrong", "192.0.2.66") == 403
    assert _banned(node.log) == ["127.0.0.1"]


def test_rate_limited_and_locked_logins_are_logged_but_not_banned(context):
    node = context.node(settings={"rate_limits": {"failed_login_burst": 1, "failed_login_per_second": 0.001}}).start()
    for name in ("ada", "bert"):
        node.create_account(name, PASSWORD)
    node.cli("user", "lock", "bert")
    statuses = [_log_in(node, *attempt) for attempt in (("ada", "wrong"), ("ada", "wrong"), ("bert", PASSWORD))]
    assert statuses == [403, 429, 401]
    assert _reasons(node) == ["wrong_password", "rate_limited", "denied"]
    assert _banned(node.log) == ["127.0.0.1"]


def test_login_page_logs_wrong_passwords_and_second_factors(context):
    node = context.node(settings={"server": PUBLIC, "logging": {"access_log": True}}).start()
    sam = RemoteUser(context, node, "sam").create_with_role("auditor").log_in()
    sam.cli("cluster", "history")
    assert _reasons(node) == []
    browser = Browser([node.port])
    browser.open(PUBLIC["public_base_url"] + PREFIX + "account")
    assert browser.fill(user="sam", password="wrong").status == 403
    assert browser.fill(user="sam", password=sam.password).status == 200
    assert browser.fill(recovery="wrong").status == 403
    browser.fill(recovery=sam.recovery_codes.pop())
    assert browser.open(PUBLIC["public_base_url"] + PREFIX + "account").status == 200
    node.stop()
    assert _reasons(node) == ["wrong_password", "wrong_second_factor"]
    assert _banned(node.log) == ["127.0.0.1"] * 2
    for method, route in (("GET", "account"), ("POST", "command")):
        assert f"account={sam.user} method={method} route={PREFIX}{route} status=200" in node.log_text()


def test_wrong_ldap_password_is_logged(context):
    with LDAPServer(context.scratch / "directory", [{"uid": "ada", "password": PASSWORD}]) as directory:
        node = context.node(settings={"ldap": directory.settings()}).start()
        assert [_log_in(node, "ada", password) for password in (PASSWORD, "wrong")] == [200, 403]
    assert _reasons(node) == ["wrong_password"]


def test_fail2ban_accepts_the_example_jail(context):
    folder = context.scratch / "fail2ban"
    shutil.copytree(unpacked_file("etc/fail2ban", "fail2ban"), folder, ignore=shutil.ignore_patterns("jail.d"))
    shutil.copytree(FAIL2BAN, folder, dirs_exist_ok=True)
    commands = _fail2ban("fail2ban-client", "-c", folder, "--dump-pretty")
    assert "['add', 'warbler', 'systemd']" in commands and "_SYSTEMD_UNIT=warbler.service" in commands, commands


def test_access_log_has_the_account_and_route_but_no_path_query_or_token(context):
    file = context.scratch / "access.log"
    logging = {"access_log": True, "access_file": str(file), "format": "json", "level": "error"}
    node = context.node(settings={"logging": logging, "network": BEHIND_PROXY}).start()
    ada = Client.register(node.port, "ada")
    room = ada.create_room()
    ada.send(room, "secret-transaction", "secret message")
    with node.connect() as connection:
        path = WHOAMI + "?secret=query"
        connection.request("GET", path, token=ada.token, headers=["X-Forwarded-For: 198.51.100.7"])
        connection.request("GET", "/secret/path")

    def requests(path):
        lines = map(json.loads, path.read_text().split("\n")[:-1])
        return [[line[name] for name in ("address", "account", "method", "route", "status")] for line in lines]

    eventually(lambda: any(line[4] == "404" for line in requests(file)), "the last request is logged")
    assert requests(file)[-3:] == [
        ["127.0.0.1", ada.user, "PUT", "/_matrix/client/v3/rooms/{roomId}/send/{eventType}/{txnId}", "200"],
        ["198.51.100.7", ada.user, "GET", WHOAMI, "200"],
        ["127.0.0.1", "-", "GET", "-", "404"],
    ]
    assert not any(secret in file.read_text() for secret in ("secret", ada.token, room))
    assert file.stat().st_mode & 0o777 == 0o600 and "whoami" not in node.log_text()

    file.rename(context.scratch / "access.log.1")
    node.process.send_signal(signal.SIGHUP)
    eventually(file.exists, "the node creates a new file")
    ada.get(WHOAMI)
    node.stop()
    assert [line[1] for line in requests(file)] == [ada.user]


def test_access_log_is_off_by_default(context):
    node = context.node().start()
    Client.register(node.port, "ada").get(WHOAMI)
    node.stop()
    assert "[access]" not in node.log_text() and "@ada" not in node.log_text()


def test_syslog_receives_both_logs_despite_an_outage(context):
    receiver = Rsyslog(context.scratch / "rsyslog")
    node = context.node(settings={"logging": {**receiver.settings, "access_log": True}}).start()

    def received(kind, text):
        return any(found == ["warblerd", kind] and text in line for *found, _, line in receiver.lines())

    eventually(lambda: "E-LOG-SYSLOG" in node.log_text(), "the node reports the outage")
    assert _log_in(node, "ada", "wrong") == 403
    with receiver:
        eventually(lambda: received("server", "[warblerd] ready"), "the first lines arrive")
        eventually(lambda: received("access", f"route={LOGIN} status=403"), "the access log arrives")
        assert node.metric("warbler_dropped_log_lines_total") == 0
        node.stop()
        eventually(lambda: received("server", "[warblerd] stopped"), "the last line arrives")
    assert _banned(receiver.default_file) == ["127.0.0.1"]
    local = [line.split("] ", 1)[1].split(" code=")[0] for line in node.log_text().splitlines()]
    assert local == ["log forwarding failed; retrying", "log forwarding resumed"]


@pytest.mark.timeout(300)
def test_full_syslog_backlog_drops_access_lines_but_keeps_server_lines(context):
    receiver = Rsyslog(context.scratch / "rsyslog")
    node = context.node(settings={"logging": {**receiver.settings, "access_log": True}}).start()
    with node.connect() as connection:
        # Each line takes about 200 bytes of the 3 MiB.
        for _ in range(20_000):
            assert connection.request("GET", "/livez").status == 200
    eventually(lambda: node.metric("warbler_dropped_log_lines_total"), "the node counts dropped lines")
    assert _log_in(node, "ada", "wrong") == 403
    with receiver:
        eventually(lambda: any("login failed" in line[3] for line in receiver.lines()), "the server log arrives")
    assert 10_000 < sum("route=/livez" in line[3] for line in receiver.lines()) < 20_000


def test_syslog_receiver_with_an_untrusted_certificate_receives_no_logs(context):
    other = Rsyslog(context.scratch / "other")
    with Rsyslog(context.scratch / "rsyslog") as receiver:
        eventually(lambda: is_listening(receiver.port), "rsyslog listens")
        logging = {**receiver.settings, "syslog_ca_file": other.settings["syslog_ca_file"]}
        node = context.node(settings={"logging": logging}).start()
        eventually(lambda: "CERTIFICATE_VERIFY_FAILED" in node.log_text(), "the node reports the certificate")
        assert not receiver.lines()
