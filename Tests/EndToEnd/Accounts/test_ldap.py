"""Login with passwords that are stored in a real OpenLDAP directory."""

import json
import subprocess
import time

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.console import LOGIN
from harness.eventually import eventually
from harness.ldap_server import ADA, BOB, USERS, LDAPServer
from harness.matrix import Client, Refused
from harness.node import binary
from harness.oauth import App
from harness.refusals import is_locked
from harness.remote_cli import PUBLIC


def _check(node, **settings):
    """Returns the last line that `config check` prints for these LDAP settings."""
    node.settings["ldap"] = settings
    node.write_config()
    arguments = [binary("warbler"), "config", "check", str(node.config)]
    done = subprocess.run(arguments, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()[-1]


@pytest.mark.timeout(60)
def test_config_check_diagnoses_ldap_problems(context):
    node = context.node()
    with LDAPServer(context.scratch / "directory", [ADA]) as directory:
        good = "The LDAP connection test passed"
        plain = f"ldap://127.0.0.1:{directory.port}"
        assert good in _check(node, **directory.settings())
        assert good in _check(node, **directory.settings(uris=[plain])), "the connection with StartTLS failed"
        assert good in _check(node, **directory.settings(uris=["ldap://127.0.0.1:1", plain]))
        both = {"uris": [plain], "allow_plaintext": True, "ca_file": None}
        assert good in _check(node, **directory.settings(**both))
        for changes, advice in [
            # A man in the middle also has a certificate, so the issuer and the host must be checked.
            ({"ca_file": "/etc/ssl/certs/ca-certificates.crt"}, "`ldap.ca_file`"),
            ({"uris": [f"ldaps://localhost:{directory.tls_port}"]}, "must match the host"),
            ({"bind_password": "wrong"}, "`ldap.bind_dn` and its password"),
            ({"base": f"ou=nobody,{USERS}"}, "`ldap.base`"),
            ({"filter": "(uid=nobody)"}, "`ldap.filter`"),
            ({"filter": "(uid=*))"}, "`ldap.filter`"),
            ({"id_attribute": "objectGUID"}, "`ldap.id_attribute`"),
        ]:
            output = _check(node, **directory.settings(**changes))
            assert advice in output and good not in output, (changes, output)
        settings = directory.settings()
    assert "LDAP server is unreachable" in _check(node, **settings)
    result = subprocess.run(
        [binary("warbler"), "config", "check", str(node.config), "--json"], capture_output=True, text=True
    )
    assert json.loads(result.stdout)["ldap"] is False, result.stdout


def _refusal(port, name, password):
    """Returns the status of a refused login and its duration in seconds."""
    begun = time.monotonic()
    try:
        Client.login(port, name, password).close()
    except Refused as refused:
        return refused.status, time.monotonic() - begun
    raise AssertionError(f"{name} logged in with {password!r}")


def _status(node):
    return json.loads(node.cli("status", "--json").stdout)["ldap"]


def _cluster_status(node):
    return json.loads(node.cli("cluster", "status", "--json").stdout)["ldap"]


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_ldap_login_accepts_only_the_directory_password(context):
    users = [ADA, BOB, {"uid": "carl", "password": "c"}, {"uid": "dora", "password": "d"}]
    with LDAPServer(context.scratch / "directory", users) as directory:
        settings = {"ldap": directory.settings(sync_interval_seconds=1), "partitions": {"count": 4}}
        node = context.node(settings=settings)
        settings["server"] = {"public_base_url": node.url, "mfa_required_for": "none"}
        node.write_config()
        node.start()
        carl = node.create_account("carl", "a password of his own")
        node.create_account("erin", "a password of her own")

        ada = Client.login(node.port, "ada", ADA["password"])
        assert ada.user == "@ada:warbler.test", ada.user
        profile = ada.get(f"/_matrix/client/v3/profile/{ada.user}")
        assert profile["displayname"] == "Ada Lovelace", profile
        assert Client.login(node.port, "Ada", ADA["password"]).user == ada.user, (
            "a capitalized name led to a different account"
        )
        assert Client.login(node.port, ada.user, ADA["password"]).user == ada.user, (
            "the full user ID led to a different account"
        )
        assert Client.login(node.port, "@bob:warbler.test", "b").user == "@bob:warbler.test"

        # slapd is configured to accept a bind with a name and an empty password.
        result = directory.bind(f"uid=ada,{USERS}", "")
        assert result == 0, f"slapd must accept an empty password for this test: {result}"
        for name, password in [
            ("ada", ""), ("ada", "wrong"), ("*", ADA["password"]), ("a*", ADA["password"]),
            ("ada)(uid=*", ADA["password"]), (")(uid=ada", ADA["password"]), ("nobody", "nothing"),
        ]:  # fmt: skip
            status, seconds = _refusal(node.port, name, password)
            # The response time must not reveal which users exist in the directory.
            assert status == 403 and seconds >= 1, (name, password, status, seconds)
        # An LDAP user with the same name does not get access to Carl's local account.
        assert _refusal(node.port, "carl", "c")[0] == 403
        assert Client.login(node.port, "carl", "a password of his own").user == carl

        # LDAP login also works on the login page, where Carl links his LDAP identity to his account.
        app = App([node.port], "PHONE")
        browser = Browser([node.port])
        code = browser.log_in(app.address(), "dora", "d")
        assert "code=" in code, code
        browser = Browser([node.port])
        browser.open(app.places["account_management_uri"])
        assert browser.fill(user="carl", password="a password of his own").status == 303
        assert browser.follow("").status == 200
        assert browser.send(do="linkDirectory", user="carl", password="wrong").status == 400
        assert browser.send(do="linkDirectory", user="carl", password="c").status == 200
        assert Client.login(node.port, "carl", "c").user == carl
        assert _refusal(node.port, "carl", "a password of his own")[0] == 403, "the link must disable the password"

        # User-interactive authentication also checks the LDAP password.
        device = f"/_matrix/client/v3/devices/{ada.device}"
        auth = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": "ada"}}
        for password, status in [("wrong", 401), (ADA["password"], 200)]:
            body = {"auth": {**auth, "password": password}}
            assert ada.connection.request("DELETE", device, body).status == status

        directory.stop()
        assert _refusal(node.port, "ada", ADA["password"])[0] == 503
        assert not is_locked(Client.login(node.port, "erin", "a password of her own"))
        eventually(lambda: "LDAP server is unreachable" in _status(node), "the status reports the outage", 90)
        directory.start()
        eventually(lambda: _status(node) == "ok", "the status is healthy", 90)


@pytest.mark.timeout(240)
def test_user_removed_from_ldap_is_locked_and_keeps_the_session_when_added_back(context):
    users = [
        {"uid": f"p{number}", "password": "secret", "folder": "heads" if number < 4 else "staff"}
        for number in range(12)
    ]
    with LDAPServer(context.scratch / "directory", users) as directory:
        settings = {"ldap": directory.settings(sync_interval_seconds=1), "partitions": {"count": 4}}
        cluster = Cluster(context, 3, settings)
        nodes = list(cluster.nodes.values())
        clients = [
            Client.login(nodes[number % 3].port, one["uid"], "secret") for number, one in enumerate(users)
        ]
        heads, staff = clients[:4], clients[4:]
        directory.set_active("p0", False)
        eventually(lambda: is_locked(heads[0]), "the user is locked", 90)
        assert _refusal(nodes[0].port, "p0", "secret")[0] == 403
        assert not any(map(is_locked, clients[1:]))
        directory.set_active("p0", True)
        eventually(lambda: not is_locked(heads[0]), "the user is unlocked", 90)

        # Simulate an LDAP administrator who moves a subtree or changes a permission.
        directory.move("staff", False)
        eventually(lambda: "8 of 12 users are missing" in _status(nodes[1]), "the status counts the missing users", 90)
        directory.move("heads", False)
        eventually(lambda: "no LDAP entry matches `ldap.filter`" in _status(nodes[1]), "the status names the filter", 90)
        directory.move("heads", True)
        eventually(lambda: "8 of 12 users are missing" in _status(nodes[1]), "the status counts the missing users", 90)
        assert not any(map(is_locked, clients))
        eventually(lambda: "warbler ldap confirm" in _cluster_status(nodes[2]), "the status asks for confirmation", 90)

        nodes[1].cli("ldap", "confirm", "--yes")
        eventually(lambda: all(map(is_locked, staff)), "all staff are locked", 90)
        assert not any(map(is_locked, heads))
        directory.move("staff", True)
        eventually(lambda: not any(map(is_locked, staff)), "all staff are unlocked", 90)


@pytest.mark.timeout(120)
def test_ldap_outage_does_not_reveal_whether_a_local_password_is_correct(context):
    ldap = {"uris": ["ldaps://127.0.0.1:1"], "base": USERS}
    node = context.node(settings={"ldap": ldap, "partitions": {"count": 4}})
    node.settings["server"] = {"public_base_url": node.url}
    node.write_config()
    node.start()
    node.create_account("olga", "a password of her own")
    # An owner needs a second factor, so a password login must not confirm the password.
    node.cli("role", "assign", "olga", "owner")
    right, wrong = (_refusal(node.port, "olga", password)[0] for password in ("a password of her own", "wrong"))
    assert right == wrong, (right, wrong)


@pytest.mark.timeout(120)
def test_ldap_users_with_any_name_get_an_account_that_follows_the_directory(context):
    names = {"张三": "=e5=bc=a0=e4=b8=89", "o'brien": "o=27brien", "sam@a.example": "sam", "sam@b.example": "sam=40b.example"}
    with LDAPServer(context.scratch / "directory", [{"uid": name, "password": "secret"} for name in names]) as directory:
        node = context.node(settings={"ldap": directory.settings(), "partitions": {"count": 4}}).start()
        for name, localpart in names.items():
            for typed in (name, localpart):
                assert Client.login(node.port, typed, "secret").user == f"@{localpart}:warbler.test"
        directory.rename("o'brien", "Miles O'Brien")
        miles = Client.login(node.port, "o'brien", "secret")
        assert miles.get(f"/_matrix/client/v3/profile/{miles.user}")["displayname"] == "Miles O'Brien"


@pytest.mark.timeout(120)
def test_administrator_with_a_new_display_name_signs_in_on_a_full_disk(context):
    with LDAPServer(context.scratch / "directory", [ADA]) as directory:
        node = context.node(settings={"ldap": directory.settings(), "partitions": {"count": 2}})
        node.settings["server"] = {**PUBLIC, "mfa_required_for": "none"}

        def start(reserve):
            node.settings["storage"] = {"reserve_low_bytes": reserve, "reserve_critical_bytes": reserve}
            node.write_config()
            return node.start().port

        Client.login(start(0), "ada", ADA["password"]).close()
        node.cli("role", "assign", "ada", "owner")
        node.stop()
        directory.rename("ada", "Ada King")
        browser = Browser([start(1 << 44)])
        browser.open(LOGIN)
        assert browser.fill(user="ada", password=ADA["password"]).status in (200, 303), browser.page.body
        node.stop()
        ada = Client.login(start(0), "ada", ADA["password"])
        assert ada.get(f"/_matrix/client/v3/profile/{ada.user}")["displayname"] == "Ada King"
