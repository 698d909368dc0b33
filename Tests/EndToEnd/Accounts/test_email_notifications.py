"""The digest of missed messages, changes of an account's email address, and security notices by email."""

import base64
import time
from urllib.parse import urlsplit

import pytest

from harness.admin_commands import cli_json, wait_for_audit_entry
from harness.backups import restore, take_restore_point, wait_for_backup
from harness.browser import Browser
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.login_pages import open_my_account
from harness.mail import MailServer
from harness.matrix import Client
from harness.remote_cli import PASSWORD, PUBLIC
from harness.scim import SCIM, replace
from harness.web import SERVER, Web
from harness.wire import Transport

V3 = "/_matrix/client/v3"
DIGEST, NOTICE, CONFIRM = "Unread messages", "Security notice", "Confirm your"


def _settings(mail, delay=100):
    return {"partitions": {"count": 2}, "server": PUBLIC, "testing": {"digest_delay_milliseconds": delay}, **mail.settings}


def _user(node, name):
    node.create_account(name, PASSWORD)
    node.cli("user", "edit", name, "--email", f"{name}@corp.example")
    return Client.login(node.port, name)


def _room(creator, *members, **options):
    room = creator.create_room(invite=[member.user for member in members], **options)
    for member in members:
        member.join(room)
    return room


def _say(sender, room, body, *mentioned):
    content = {"msgtype": "m.text", "body": body, "m.mentions": {"user_ids": [one.user for one in mentioned]}}
    return sender.put(sender.room_path(room, f"send/m.room.message/{time.monotonic_ns()}"), content)["event_id"]


def _addresses(client):
    return [one["address"] for one in client.get(f"{V3}/account/3pid")["threepids"]]


def _unsubscribe(node, message):
    """Sends the request of RFC 8058, as a mail provider does."""
    url = urlsplit(str(message.message["List-Unsubscribe"]).strip("<> "))
    with node.connect() as connection:
        body = str(message.message["List-Unsubscribe-Post"]).encode()
        assert connection.request("POST", f"{url.path}?{url.query}", body).status == 200


def _await_full_interval(node, mail, sender):
    """Waits for two digests of a new user. Every digest that was due for another user has then been sent."""
    room = _room(sender, _user(node, "witness"))
    for _ in range(2):
        _say(sender, room, "ping")
        mail.wait_for("witness@corp.example", DIGEST)


@pytest.mark.ci
def test_digest_names_a_direct_message_without_its_text_and_can_be_stopped(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    anna, ben = _user(node, "anna"), _user(node, "ben")
    _say(anna, _room(anna, ben), "the secret plan")
    message = mail.wait_for("ben@corp.example", DIGEST)
    assert "1 direct message" in message.text and anna.user in message.text
    assert "secret" not in message.text + message.html

    account, link = open_my_account(node, "ben", PASSWORD), message.link("unsubscribe")
    assert Browser([node.port]).open(link).status == 200
    assert Browser([node.port]).open(link[:-8]).status == 400
    assert b'value="unsubscribe"' in account.open(account.address).body
    _unsubscribe(node, message)
    assert b'value="subscribe"' in account.open(account.address).body
    assert b'value="unsubscribe"' in account.send(do="subscribe").body
    assert mail.received == [message]


def test_digest_waits_combines_messages_and_skips_users_who_must_not_receive_it(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail, 1000)).start()
    anna, ben, reader, locked, gone, quiet = (_user(node, name) for name in ("anna", "ben", "reader", "locked", "gone", "quiet"))
    team, chat = _room(anna, ben, reader, locked, gone, quiet, name="<b>Plans</b>"), _room(anna, ben)
    node.cli("policy", "set", "server.email_digest", "with_text")
    node.cli("user", "lock", "locked")
    node.cli("user", "deactivate", "gone", "--yes")
    open_my_account(node, "quiet", PASSWORD).send(do="unsubscribe")
    start = time.monotonic()
    event = _say(anna, team, "first", ben, reader, locked, gone, quiet)
    reader.post(reader.room_path(team, f"receipt/m.read.private/{event}"), {})
    first = mail.wait_for("ben@corp.example", DIGEST)
    assert "“first”" in first.text and "<b>Plans" in first.text and "<b>Plans" not in first.html

    for number in range(3):
        _say(anna, team, "not a mention")
        anna.put(anna.room_path(chat, f"send/m.room.encrypted/{number}"), {"algorithm": "m.megolm.v1.aes-sha2", "ciphertext": "a"})
    second = mail.wait_for("ben@corp.example", DIGEST)
    assert time.monotonic() - start > 16
    assert "3 direct messages" in second.text and "Plans" not in second.text
    assert mail.received == [first, second]


class SecureCluster(Cluster):
    def make(self, name):
        node = super().make(name)
        node.add_tls_listener(Transport.HTTP2)
        return node


@pytest.mark.timeout(240)
def test_failover_repeats_no_digest_and_loses_no_password_notice(context):
    mail = MailServer(context)
    defaults = dict.fromkeys(("limits", "rate_limits", "detection"))
    cluster = SecureCluster(context, 3, {**_settings(mail), **defaults, "partitions": {"count": 1}})
    a, b, c = cluster.nodes.values()
    anna, ben = _user(a, "anna"), _user(a, "ben")
    _say(anna, _room(anna, ben), "hello")
    mail.wait_for("ben@corp.example", DIGEST)
    mail.stop()
    auth = {"type": "m.login.password", "user": "anna", "password": PASSWORD}
    anna.post(f"{V3}/account/password", {"auth": auth, "new_password": "four unrelated words here"})
    for node in (a, b, c):
        node.kill()
        cluster.revive(node)
    mail.start()
    assert "Your password was changed" in mail.wait_for("anna@corp.example", NOTICE, 90).text
    _await_full_interval(b, mail, anna.clone(b.port))
    assert len({message.message_id for message in mail.to("ben@corp.example")}) == 1


def test_restore_keeps_unsubscriptions_repeats_no_digest_and_removes_a_changed_address(context):
    mail = MailServer(context)
    node, key = context.node(settings=_settings(mail)).start(), context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    anna, ben, cleo = (_user(node, name) for name in ("anna", "ben", "cleo"))
    room = _room(anna, ben, cleo)
    for name in ("ben", "cleo"):
        node.cli("user", "lock", name)
    _say(anna, room, "hello", ben, cleo)
    moment = take_restore_point()
    for name in ("ben", "cleo"):
        node.cli("user", "unlock", name)
    digests = [mail.wait_for(f"{name}@corp.example", DIGEST) for name in ("ben", "cleo")]
    _unsubscribe(node, digests[0])
    node.cli("user", "edit", "anna", "--email", "other@corp.example")
    wait_for_backup(node)
    node.kill()

    new = context.node("new", settings=_settings(mail))
    done = restore(new, key, moment=moment)
    assert done.returncode == 0, done.stderr
    anna = anna.clone(new.start().port)
    assert (_addresses(anna), _addresses(ben.clone(new.port))) == ([], ["ben@corp.example"])
    _say(anna, room, "again", ben)
    _await_full_interval(new, mail, anna)
    assert mail.to("ben@corp.example") + mail.to("cleo@corp.example") == digests
    _unsubscribe(new, digests[1])


def test_user_confirms_a_new_address_once_and_a_recovery_removes_it(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    anna, _ = _user(node, "anna"), _user(node, "ben")
    account, other = (open_my_account(node, name, PASSWORD) for name in ("anna", "ben"))
    pages, links = set(), {}
    for name in ("ben", "new", "spare"):
        address = f"{name}@corp.example"
        pages.add(account.send(do="changeEmail", address=address).body.replace(address.encode(), b""))
        links[name] = mail.wait_for(address, CONFIRM).link("email=")
    assert len(pages) == 1, "the response does not reveal that an address is in use"
    assert account.send(do="changeEmail", address="fourth@corp.example").status == 429
    account.open(links["ben"])
    refused = account.fill()
    assert refused.status == 400 and b"@ben" not in refused.body
    assert other.open(links["new"]).status == 400

    phone = Browser([node.port])
    phone.open(links["new"])
    phone.fill(user="anna", password=PASSWORD)
    phone.follow("")
    assert _addresses(anna) == ["anna@corp.example"]
    assert b"has been changed" in phone.fill().body
    assert _addresses(anna) == ["new@corp.example"]
    assert "email address of your account" in mail.wait_for("anna@corp.example", NOTICE).text
    assert [phone.open(link).status for link in links.values()] == [400] * 3
    wait_for_audit_entry(node, action="account.change-credentials", actor=anna.user)
    Client.login(node.port, "new@corp.example")
    assert "A new device" in mail.wait_for("new@corp.example", NOTICE).text

    for name in ("anna", "ben"):
        node.cli("user", "recover", name)
    assert "email address of your account" in mail.wait_for("new@corp.example", NOTICE).text
    assert "recovery link" in mail.wait_for("ben@corp.example", NOTICE).text
    listing = node.cli("user", "list", "--json").stdout
    assert "new@corp.example" not in listing and "ben@corp.example" in listing


def test_every_source_reports_a_change_to_the_old_address_and_scim_users_cannot_change_it(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    scim, file = SCIM.with_new_owner(node), context.scratch / "users.csv"
    scim.patch(scim.user("anna", emails=[{"value": "1@corp.example"}]), replace(emails=[{"value": "2@corp.example"}]))
    file.write_text("username,email\nanna,3@corp.example\n")
    node.cli("user", "import", str(file))
    node.cli("user", "edit", "anna", "--email", "")
    for number in (1, 2, 3):
        assert "email address of your account" in mail.wait_for(f"{number}@corp.example", NOTICE).text
    node.cli("user", "reset-password", "anna", input=PASSWORD + "\n")
    assert open_my_account(node, "anna", PASSWORD).send(do="changeEmail", address="4@corp.example").status == 403


def test_messages_that_become_obsolete_in_the_queue_are_not_sent(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    anna, moved, locked = (_user(node, name) for name in ("anna", "moved", "locked"))
    mail.stop()
    _say(anna, _room(anna, moved, locked), "hello", moved, locked)
    node.cli("user", "invite", "withdrawn", "--email", "withdrawn@corp.example")
    eventually(lambda: cli_json(node, "email", "status")["waiting"] == 3, "the digests are queued")
    node.cli("invitation", "revoke", "withdrawn")
    node.cli("user", "lock", "locked")
    node.cli("user", "edit", "moved", "--email", "new@corp.example")
    mail.start()
    notice = mail.wait_for("moved@corp.example", NOTICE)
    eventually(lambda: cli_json(node, "email", "status")["waiting"] == 0, "the queue is empty")
    assert mail.received == [notice]


def test_user_without_a_phone_receives_email_in_the_language_of_the_first_sign_in(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    node.cli("user", "invite", "ben", "--email", "ben@corp.example")
    browser = Browser([node.port])
    browser.headers = ["Accept-Language: de"]
    browser.open(mail.wait_for("ben@corp.example").link("/invite?"))
    browser.fill(password=PASSWORD)
    _user(node, "anna").create_room(invite=[Client.login(node.port, "ben").user], is_direct=True)
    digest = mail.wait_for("ben@corp.example")
    _unsubscribe(node, digest)
    open_my_account(node, "ben", PASSWORD).send(do="addAppPassword", name="bot")
    assert [each.message["Content-Language"] for each in (digest, mail.wait_for("ben@corp.example"))] == ["de", "de"]


def test_repeated_changes_cannot_flood_the_mailbox_or_hide_another_notice(context):
    mail = MailServer(context)
    node = context.node(settings=_settings(mail)).start()
    _user(node, "anna")
    account = open_my_account(node, "anna", PASSWORD)
    for number in range(8):
        assert account.send(do="addAppPassword", name=f"app {number}").status == 200
    account.send(do="changePassword", new="four unrelated words here")
    texts = [mail.wait_for("anna@corp.example", NOTICE).text for _ in range(6)]
    assert sum("Your password was changed" in text for text in texts) == 1


@pytest.mark.timeout(240)
@pytest.mark.parametrize("language, width", [("en", 1000), ("de", 390), ("zh", 390)])
def test_pages_and_emails_in_a_browser(context, language, width):
    mail = MailServer(context)
    mail.settings["email"]["language"] = language
    with Web(context, {**_settings(mail), "web_client": {"url": "https://app.example"}}) as web:
        node, window = web.node, web.window(language=language, width=width)

        def submit(selector):
            with window.arriving():
                window.click(selector)

        def show(address, name):
            message = mail.wait_for(address)
            window.open("data:text/html;charset=utf-8;base64," + base64.b64encode(message.preview().encode()).decode())
            window.save_screenshot(web.pictures / f"digest-mail-{name}-{language}.png")
            assert message.message["Content-Language"] == language
            return message

        anna, ben, cleo = (_user(node, name) for name in ("anna", "ben", "cleo"))
        node.cli("policy", "set", "server.email_digest", "disabled")
        ben.put(f"{V3}/profile/{ben.user}/displayname", {"displayname": "Ben Ott"})
        cleo.create_room(invite=[anna.user], is_direct=True)
        _say(ben, _room(ben, anna), "Lunch at noon?")
        _say(ben, _room(ben, anna, cleo, name="Marketing"), "Anna, can you review the draft?", anna)
        window.open(SERVER + "/account")
        for field, value in (("user", "anna"), ("password", PASSWORD)):
            window.click(f"[name={field}]")
            window.type(value)
        with window.arriving():
            window.press("Enter")
        node.cli("policy", "set", "server.email_digest", "with_text")

        window.open(show("anna@corp.example", "missed").link("unsubscribe"))
        web.look(window, f"digest-unsubscribe-{language}")
        submit("main button")
        web.look(window, f"digest-unsubscribed-{language}")
        submit("a[href='account#email']")
        window.click("#new-email")
        window.type("anna.ott@corp.example")
        submit("#new-email ~ button")
        web.look(window, f"digest-account-{language}")
        window.open(show("anna.ott@corp.example", "confirm").link("email="))
        web.look(window, f"digest-confirm-{language}")
        submit("main button")
        assert _addresses(anna) == ["anna.ott@corp.example"]
        show("anna@corp.example", "notice")
