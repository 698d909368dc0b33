"""The SMTP client against aiosmtpd: `warbler email test`, the doctor's check and alerts by email."""

import base64
import json
import time

import pytest

from harness import audit_log
from harness.alerts import alert_list
from harness.cluster import Cluster
from harness.console import ConsoleCluster
from harness.doctor import check_ids, finding_of, run_doctor
from harness.eventually import eventually
from harness.http_proxy import HTTPProxy
from harness.login_pages import press
from harness.mail import PASSWORD, SENDER, MailServer
from harness.matrix import Client
from harness.node import NotReady, free_port
from harness.remote_cli import PUBLIC
from harness.wire import Transport

ANNA, BEN, CARL = "anna@example.org", "ben@example.org", "carl@example.org"


def _settings(mail, email=None, **more):
    return {"partitions": {"count": 1}, "server": PUBLIC, "email": mail.settings["email"] | (email or {}), **more}


def _alerting(mail, *addresses, hold=1):
    return _settings(mail, alerts={"email_addresses": list(addresses)}, testing={"alert_hold_seconds": hold})


def _failure(node, address=ANNA):
    done = node.cli("email", "test", address, check=False)
    assert done.returncode != 0 and PASSWORD not in done.stderr, done
    return done.stderr


def _email_channel(node):
    return next(channel for channel in alert_list(node)["channels"] if channel["name"] == "email")


@pytest.mark.ci
def test_test_command_sends_a_message_and_explains_each_refusal(context):
    mail = MailServer(context)
    name = 'Grün" <eve@evil.example>, <b>'
    logo = context.scratch / "logo.png"
    logo.write_bytes(b"\x89PNG\r\n\x1a\n" + bytes(range(256)) * 100)
    email = {"password": None, "password_file": "smtp.password", "language": "de"}
    node = context.node(settings=_settings(mail, email, branding={"name": name, "logo_file": str(logo)}))
    (node.config_folder / "smtp.password").touch(0o600)
    (node.config_folder / "smtp.password").write_text(PASSWORD + "\n")
    node.wrapper = ["env", f"all_proxy=http://127.0.0.1:{free_port()}", "no_proxy=none", "NO_PROXY=none"]
    node.start().cli("email", "test", ANNA)
    received = mail.wait_for(ANNA)
    assert [(sender.display_name, sender.addr_spec) for sender in received.message["From"].addresses] == [(name, SENDER)]
    assert received.subject == f"Test-E-Mail von {name}" and name in received.text and "<b>" not in received.html
    assert received.links == [PUBLIC["public_base_url"]]
    assert base64.b64encode(logo.read_bytes()).decode() in received.preview()
    assert max(map(len, received.raw.splitlines())) <= 78
    assert "email-server" in check_ids(run_doctor(node), "passed")

    for address, code, text, advice in [
        (ANNA, 550, "5.1.1 unknown", "refused the recipient"),
        (ANNA, 554, "5.7.1 Relay access denied", "A policy of the SMTP server"),
        (ANNA, 451, "later", "temporary problem"),
        (SENDER, 553, "not yours", "Set `email.from`"),
    ]:
        mail.refuse(address, code, text)
        message = _failure(node)
        assert advice in message and f"{code} {text}" in message
    evidence = finding_of(run_doctor(node), "email-server")["evidence"]
    assert "SMTP status 553" in evidence and SENDER not in evidence
    mail.password = "changed"
    assert "`email.password`" in _failure(node)
    assert "must have the form" in _failure(node, f"{ANNA}>\r\nRCPT TO:<{BEN}")
    mail.stop()
    assert "Cannot connect" in _failure(node)
    audit_log.line(node, "email.test")
    assert len(mail.received) == 1 and not any(secret in node.log_text() for secret in (ANNA, PASSWORD))


@pytest.mark.parametrize(
    "server, email, outbound, advice",
    [
        ({"tls": None}, {"username": "warbler", "password": PASSWORD}, {}, "does not offer STARTTLS"),
        ({}, {"smtp_url": "smtps://localhost:{port}"}, {}, "The TLS handshake failed"),
        ({"tls": "implicit"}, {"smtp_url": "smtp://localhost:{port}"}, {}, "may expect TLS from the start"),
        ({}, {"ca_file": None}, {}, "For a private CA"),
        ({}, {"smtp_url": "smtp://127.0.0.1:{port}"}, {}, "names another host"),
        ({}, {"username": None, "password": None}, {}, "requires authentication"),
        ({"mechanisms": []}, {}, {}, "neither PLAIN nor LOGIN"),
        ({}, {}, {"allowed_hosts": ["matrix.org"]}, "Add localhost to `outbound.allowed_hosts`"),
        ({}, {}, {"proxy": "http://127.0.0.1:1"}, "`outbound.no_proxy`"),
        ({}, {"smtp_url": None}, {}, "Email is not set up"),
    ],
)
def test_test_command_explains_a_wrong_setting(context, server, email, outbound, advice):
    mail = MailServer(context, **server)
    email = {key: value and value.format(port=mail.port) for key, value in email.items()}
    node = context.node(settings=_settings(mail, email, outbound=outbound)).start()
    assert advice in _failure(node)
    assert not mail.attempts


def test_node_rejects_a_language_without_a_catalogue(context):
    with pytest.raises(NotReady, match="must be one of en, de, zh"):
        context.node(settings={"email": {"language": "german"}}).start()


@pytest.mark.parametrize("tls", ["starttls", "implicit", None])
def test_only_encrypted_connections_use_the_proxy(context, tls):
    mail, proxy = MailServer(context, tls, ["LOGIN"]), context.cleanup.enter_context(HTTPProxy())
    credentials = context.scratch / "proxy"
    credentials.touch(0o600)
    credentials.write_text("user:a:%41\n")
    outbound = {"proxy": proxy.url, "proxy_credentials_file": str(credentials), "allowed_hosts": ["localhost"]}
    node = context.node(settings=_settings(mail, outbound=outbound)).start()
    assert json.loads(node.cli("email", "test", ANNA, "--json").stdout) == {"sent_to": ANNA}
    mail.wait_for(ANNA)
    tunnel = ("CONNECT", f"localhost:{mail.port}", "Basic " + base64.b64encode(b"user:a:%41").decode())
    assert proxy.requests == ([tunnel] if tls else [])


def test_connection_is_reused_until_the_server_refuses_to_continue(context):
    mail = MailServer(context)
    mail.messages_per_connection = 2
    node = context.node(settings=_alerting(mail, ANNA, BEN, CARL)).start()
    mail.wait_for(CARL)
    assert mail.connections < len(mail.attempts) and "cannot email" not in node.log_text()


def test_alerts_survive_an_outage_and_refused_addresses(context):
    mail = MailServer(context)
    mail.refuse(ANNA)
    mail.refuse(BEN, 451)
    mail.stop()
    node = context.node(settings=_alerting(mail, ANNA, BEN, CARL)).start()
    node.cli("alert", "test")
    eventually(lambda: "Cannot connect" in _email_channel(node).get("error", ""), "the CLI shows the outage")
    mail.start()
    for address in (CARL, BEN):
        mail.accept(address)
        assert {mail.wait_for(address, "Test alert").subject.split()[0] for _ in range(2)} == {"WARNING", "RESOLVED"}
    assert len({message.message_id for message in mail.received}) == len(mail.received)
    assert "refused the recipient" in node.log_text() and ANNA not in node.log_text()

    # A server that hangs does not delay a shutdown.
    mail.stall(ANNA)
    mail.attempts.clear()
    node.cli("alert", "test")
    eventually(lambda: ANNA in mail.attempts, "the node waits for the server")
    started = time.monotonic()
    node.stop()
    assert time.monotonic() - started < 10


@pytest.mark.ci
def test_alerts_reach_the_owners_and_the_status_without_a_configured_recipient(context):
    mail = MailServer(context)
    node = context.node(settings=_alerting(mail)).start()
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    node.cli("user", "edit", "anna", "--email", ANNA)
    node.cli("user", "edit", "ben", "--email", BEN)
    node.cli("role", "assign", "anna", "owner")
    mail.wait_for(ANNA, "No backup")
    eventually(lambda: any("No backup" in text for text in _texts(anna)), "the owner receives a message")
    assert not any("No backup" in text for text in [*_texts(ben), *(one.subject for one in mail.to(BEN))])
    assert "degraded: firing alerts: backup_missing" in node.cli("status").stdout.splitlines()[0]
    node.cli("alert", "silence", "backup_missing", "--for", "1h")
    eventually(lambda: "backup_missing" not in node.cli("status").stdout, "the status omits the silenced alert")


def _texts(user):
    rooms = user.sync().get("rooms", {}).get("join", {}).values()
    return [event["content"].get("body", "") for room in rooms for event in room["timeline"]["events"]]


@pytest.mark.timeout(300)
def test_lost_quorum_is_emailed_and_earlier_alerts_are_not_repeated(context):
    mail = MailServer(context)
    context.transport = Transport.HTTP2
    cluster = Cluster(context, 3, {**_alerting(mail, ANNA, hold=3), "rate_limits": None, "limits": None})
    survivor = cluster.nodes["c"]
    mail.wait_for(ANNA, "No backup", 120)
    eventually(lambda: alert_list(survivor)["alerts"] and not _email_channel(survivor)["pending"], "c knows the delivery")
    cluster.nodes["a"].kill()
    cluster.nodes["b"].kill()
    alert = mail.wait_for(ANNA, "Quorum lost", 120)
    assert "Unreachable nodes" in alert.text and alert.links == [PUBLIC["public_base_url"] + "/console/alerts"]
    assert len({message.message_id for message in mail.received}) == len(mail.received)


def test_console_sends_a_test_email_and_explains_a_failure(context):
    mail = MailServer(context)
    console = ConsoleCluster(context, nodes=1, settings=mail.settings)
    window = console.window(console.sign_in("operator"), "alerts")
    console.look(window, "alert-channels")
    press(window, "Send test email")
    window.click("#field-address")
    window.type(ANNA)
    mail.refuse(SENDER, 553, "<b>not yours</b>")
    press(window, "Send test email")
    assert "refused the sender" in window.text and "<b>not yours</b>" in window.text
    console.look(window, "test-email-failed")
    mail.accept(SENDER)
    press(window, "Send test email")
    assert f"accepted the message for {ANNA}" in window.text
    mail.wait_for(ANNA)
