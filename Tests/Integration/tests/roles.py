"""Roles in the life of a server: second people, a day's wait, a directory's groups, and a restore."""

import json
import subprocess
import time

from harness import clock
from harness.browser import Browser
from harness.cluster import Cluster
from harness.desk import PASSWORD, PREFIX, PUBLIC, Desk
from harness.directory import Directory
from harness.matrix import Client
from harness.node import binary
from harness.suite import test

from .backups import _shipped
from .directory import ADA, BOB, _wait
from .notices import notices
from .snapshots import FEW, restore

SETTINGS = {**FEW, "server": PUBLIC}


def _json(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _roles(node):
    return {one["user_id"][1:].split(":")[0]: one["role"] for one in _json(node, "role", "list")["roles"]}


def _refused(who, *words, saying):
    done = who.cli(*words, check=False)
    assert done.returncode == 1 and saying in done.stderr, (words, done.stdout, done.stderr)


def _recorded(node, **wanted):
    """Waits for such a line: the outbox brings it."""
    _wait(lambda: any(wanted.items() <= line.items() for line in _json(node, "audit", "list", "--count", "500")["lines"]))


def _told(client, words):
    _wait(lambda: any(words in text for texts in notices(client.sync()).values() for text in texts))


def _my_account(node, name, password, recovery=None):
    browser = Browser([node.port])
    browser.open(PUBLIC["public_base_url"] + PREFIX + "account")
    browser.fill(user=name, password=password)
    if recovery:
        browser.fill(recovery=recovery)
    assert browser.follow("").status == 200
    return browser


@test("roles: erasing takes a second person, who is neither the first nor their other account", seconds=180)
def second_person(context):
    node = context.node(settings={**FEW, "server": {**PUBLIC, "notices": True}}).start()
    phone, anna, ben = (Client.register(node.port, name) for name in ("olga", "anna", "ben"))
    node.cli("role", "give", "olga", "owner")
    olga = Desk(context, node, "olga").log_in()
    adam = Desk(context, node, "adam").hire("administrator").log_in()
    _told(phone, "on one of the server's machines: “user.create (")
    # One whose role is from her, and one whose password is.
    puppet = Desk(context, node, "puppet").hire("person")
    olga.cli("role", "give", "puppet", "administrator")
    victim = Desk(context, node, "victim").hire("administrator")
    victim.password = olga.json("user", "reset-password", "victim", "--generate-password")["password"]

    asked, other = (olga.json("user", "deactivate", name, "--erase", "--yes") for name in ("anna", "ben"))
    assert asked["second_people"] == [adam.user], asked
    _told(phone, f"approval show {asked['id']}")
    approve = ("approval", "approve", asked["id"], anna.user)
    _refused(olga, *approve, saying="it takes a second person")
    assert olga.json("user", "deactivate", "anna", "--erase", "--yes")["id"] == asked["id"], "twice is once"
    for account in (puppet, victim):
        _refused(account.log_in(), *approve, saying="no second person")
    _refused(adam, "approval", "approve", other["id"], anna.user, saying="something else")
    adam.cli("approval", "cancel", other["id"])
    _refused(adam, "approval", "approve", other["id"], ben.user, saying="Nothing waits")
    anna.sync()
    assert adam.json(*approve)["erasure"] == "unrecoverable"
    assert _json(node, "user", "show", "anna")["deactivated"]
    _recorded(node, action="user.deactivate", outcome="done", actor=olga.user, approver=adam.user)
    _recorded(node, action="approval.approve", outcome="refused", actor=puppet.user)
    assert olga.json("approval", "list")["approvals"] == []

    parting = adam.json("user", "deactivate", "ben", "--erase", "--yes")
    olga.cli("role", "give", "adam", "support")
    _refused(olga, "approval", "approve", parting["id"], ben.user, saying="may not any more")
    ben.sync()
    _recorded(node, action="role.give", actor=olga.user, subject=adam.user, before="administrator", after="support")
    why = olga.json("access", "explain", "adam", "user", "unlock", "--on", "olga")
    assert why["may"] == "no" and "role owner" in why["because"], why
    assert olga.json("access", "explain", "adam", "people.help", "--on", "ben")["may"] == "yes"


@test("roles: who has no second person waits a day", seconds=180)
def a_day(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    anna.send(room, "1", "a secret")
    mona = Desk(context, node, "mona").hire("moderator").log_in()
    approve = ("approval", "approve", mona.json("keys", "shred-room", room, "--yes")["id"], room)
    for hours in (23, 24):
        node.stop()
        node.wrapper = clock.ahead(context, hours * 3600)
        node.start()
        mona.log_in()
        assert "a secret" in json.dumps(anna.twin().sync())
        if hours < 24:
            _refused(mona, *approve, saying="wait is not over")
    mona.cli(*approve)
    assert "a secret" not in json.dumps(anna.twin().sync())


@test("roles: a directory's groups give and take them, but make no owner and lock not the last", seconds=120)
def groups(context):
    people = [ADA, BOB, {"uid": "eve", "password": "e"}]
    with Directory(context.scratch / "directory", people) as directory:
        node = context.node(settings={**FEW, "ldap": directory.settings(roles=["owner=(uid=ada)"])})
        done = subprocess.run([binary("warbler"), "config", "check", str(node.config)], capture_output=True, text=True)
        assert done.returncode == 78 and "no group makes an owner" in done.stdout + done.stderr, done
        node.settings["ldap"] = directory.settings(check_seconds=1, roles=["auditor=(uid=eve)", "support=(uid=bob)"])
        node.write_config()
        node.start()
        ada, bob = (Client.login(node.port, one["uid"], one["password"]) for one in (ADA, BOB))
        assert _roles(node) == {"bob": "support"}
        node.cli("role", "give", "ada", "owner")
        for name in ("ada", "bob"):
            directory.set_active(name, False)
        _wait(lambda: _roles(node) == {"ada": "owner"} and _json(node, "user", "show", "bob")["locked"])
        ada.sync()
        _recorded(node, action="role.groups", subject=bob.user, before="support", after="person")


@test("roles: who resets a password does not erase the account in its own name", seconds=120)
def in_their_name(context):
    node = context.node(settings=SETTINGS).start()
    olga = Desk(context, node, "olga").hire("owner").log_in()
    sam = Desk(context, node, "sam").hire("support").log_in()
    anna, ben, carl = (Desk(context, node, name).hire("person") for name in ("anna", "ben", "carl"))
    otto = Desk(context, node, "otto").hire("owner")
    for desk, victim in [(sam, anna), (sam, ben), (olga, otto)]:
        victim.password = desk.json("user", "reset-password", victim.name, "--generate-password")["password"]
    for one in (anna, carl):
        body = {"erase": True, "auth": {"type": "m.login.password", "user": one.name, "password": one.password}}
        with Client.login(node.port, one.name, one.password) as app:
            app.connection.request("POST", "/_matrix/client/v3/account/deactivate", body)
    page = _my_account(node, "ben", ben.password).send(do="close", sure=ben.user, erase="on")
    asked = otto.log_in().ask("user.deactivate", {"name": "otto", "erase": True})[1]
    gone = [one["user_id"] for one in _json(node, "user", "list")["users"] if one["deactivated"]]
    assert gone == [carl.user], gone
    assert b"erase it tomorrow" in page.body and asked["result"]["state"] == "waits", (page.body, asked)


@test("roles: one from groups is neither doubled by a move to another account, nor made to last", seconds=120)
def moved(context):
    with Directory(context.scratch / "directory", [BOB]) as directory:
        ldap = directory.settings(roles=["administrator=(uid=bob)"])
        node = context.node(settings={**SETTINGS, "ldap": ldap}).start()
        room = Client.register(node.port, "anna").create_room()
        bob, puppet, again = (Desk(context, node, name) for name in ("bob", "puppet", "again"))
        for one in (puppet, again):
            node.create_account(one.name, PASSWORD)
        bob.password = again.password = BOB["password"]
        bob.log_in().cli("role", "give", "puppet", "moderator")
        _my_account(node, "bob", bob.password, bob.recovery_codes.pop()).send(do="close", sure=bob.user)
        linked = _my_account(node, "again", PASSWORD).send(do="linkDirectory", user="bob", password=bob.password)
        assert linked.status == 200, linked.body
        again.name = "bob"
        again.log_in()
        assert _roles(node) == {"again": "administrator", "puppet": "moderator"}
        asked = puppet.log_in().json("keys", "shred-room", room, "--yes")
        doubled = again.ask("approval.approve", {"id": asked["id"], "erases": room})[1]
        lasting = again.ask("role.give", {"name": "again", "role": "support"})[1]
        assert "no second person" in doubled.get("error", ""), (doubled, lasting)
        assert "outlast" in lasting.get("error", ""), lasting


@test("roles: a restore to before a dismissal finds the dismissed without rights, and is in the record", seconds=240)
def restored(context):
    three = Cluster(context, 3, SETTINGS)
    node = three.nodes["a"]
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    olga = Desk(context, node, "olga").hire("owner").log_in()
    adam = Desk(context, three.nodes["b"], "adam").hire("administrator").log_in()
    for name in ("founder", "stays"):
        node.cli("user", "create", name, "--admin", "--generate-password")
    Client.register(node.port, "anna")
    olga.cli("user", "deactivate", "anna", "--erase", "--yes")
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    # Moments are told by the second.
    time.sleep(1.1 - time.time() % 1)
    for name, role in [("adam", "person"), ("founder", "support"), ("anna", "auditor")]:
        olga.cli("role", "give", name, role)
    _recorded(node, action="role.give", after="auditor")
    _shipped(node)
    for one in three.running():
        one.kill()

    new = context.node("new", settings=SETTINGS)
    done = restore(new, key, moment=moment)
    assert done.returncode == 0, done.stderr
    olga.node = adam.node = new.start()
    assert _roles(olga.log_in()) == {"olga": "owner", "stays": "owner", "founder": "support"}
    assert adam.ask("status")[0] == 401
    assert olga.json("access", "explain", "adam", "status")["may"] == "no"
    assert olga.json("approval", "list")["approvals"] == []
    _recorded(olga, action="cluster.restore", outcome="done")
    _recorded(olga, action="role.give", subject=adam.user, after="person")
