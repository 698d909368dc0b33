"""The rollout to an organisation whose office has one address, on three nodes with TLS and the default limits.

WARBLER_ROLLOUT_SIZE selects other numbers of users, groups and devices, such as `12,3,16`.
"""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import element_web
from harness.admin_commands import cli_json
from harness.apps import App
from harness.browser import Browser
from harness.checkout import ROOT
from harness.console import CONSOLE, ConsoleCluster
from harness.element_x import sdk_environment
from harness.eventually import eventually
from harness.internet import PUBLIC as OFFICE
from harness.internet import enter_network_namespace
from harness.matrix import Client
from harness.node import SERVER_NAME
from harness.remote_cli import PASSWORD, RemoteUser
from harness.web import SERVER
from harness.wire import Transport, secure_ports

USERS, GROUPS, DEVICES = map(int, os.environ.get("WARBLER_ROLLOUT_SIZE", "500,20,700").split(","))
DEFAULTS = {"server": {"registration": "closed"}, **dict.fromkeys(("limits", "rate_limits", "detection"))}
FIRST_NAMES = "anna ben chen dora emil fatima gus hana ivan julia kofi lena mei noah olga priya rosa sam tom uma".split()
LAST_NAMES = (
    "berg costa diaz evans fischer garcia haddad ito jones kim lopez meyer novak okafor patel quinn rossi singh "
    "tanaka ueda vogel wang xu young zhou"
).split()
TEAMS = (
    "Sales Support Finance Legal Marketing Design Platform Mobile Security Research Logistics Purchasing Quality "
    "Training Facilities Recruiting Payroll Analytics Production Press"
).split()[:GROUPS]
LAZY_MEMBERS = {"room": {"state": {"lazy_load_members": True}}}
API = "/_matrix/client/v3"


def user_id(name):
    return f"@{name}:{SERVER_NAME}"


class Organisation:
    """The cluster, its owner, and the intended teams and rooms."""

    def __init__(self, context):
        # The route gives every connection the office's address, including those of Chromium and the SDKs.
        route = f"route replace local 127.0.0.1 dev lo table local src {OFFICE}"
        enter_network_namespace(context, [f"address add {OFFICE} dev lo", route])
        self.context, self.console = context, ConsoleCluster(context, settings=DEFAULTS, prepare=self._use_tls)
        self.ports = [node.port for node in self.console.running()]
        self.wrapper = self.console.web.resolving(["chat.example.org"])
        self.owner = RemoteUser(context, self.console.node, "owner", [SERVER], self.wrapper)
        self.owner.create_with_role("owner").log_in()
        self.names = [f"{first}.{last}" for first in FIRST_NAMES for last in LAST_NAMES][:USERS]
        self.teams = {name: TEAMS[number % GROUPS] for number, name in enumerate(self.names)}
        #: The name of each room → its group.
        self.links = {f"{team}{topic}": team for team in TEAMS for topic in ("", " planning", " social")}
        self.links.popitem()
        self.links["Announcements"] = "all-staff"
        self.rooms = {}

    @staticmethod
    def _use_tls(name, node):
        if name == "a":
            node.listen.append({**node.listen[-1], "port": 443})
            secure_ports[node.port] = (Transport.TLS, 443)
        else:
            node.add_tls_listener(Transport.TLS)

    def import_users(self):
        rows = [f"{name},{name.replace('.', ' ').title()},{name}@corp.example,{team}" for name, team in self.teams.items()]
        file = self.context.scratch / "staff.csv"
        file.write_text("\r\n".join(["username,display_name,email,groups", *rows]), "utf-8-sig")
        return self.owner.json("user", "import", str(file), timeout=300)

    def create_rooms(self):
        for name, group in self.links.items():
            options = ["--alias", name.lower().replace(" ", "-"), *(["--public"] if group == "all-staff" else [])]
            self.rooms[name] = self.owner.json("room", "create", name, *options)["room_id"]
            self.owner.cli("group", "link", group, self.rooms[name])

    def rooms_of(self, name):
        return sorted(room for room, group in self.links.items() if group in (self.teams[name], "all-staff"))

    def expect_intended_members(self):
        node = self.console.nodes["b"]
        eventually(lambda: cli_json(node, "group", "status")["pending_changes"] == 0, "the rooms match the groups", 180)
        for room, group in self.links.items():
            names = [*self.teams, "owner"] if group == "all-staff" else [n for n in self.teams if self.teams[n] == group]
            expected = {(user_id(name), "join") for name in names}

            def difference(room=room, expected=expected):
                members = cli_json(node, "room", "show", self.rooms[room])["members"]
                return expected ^ {(member["user_id"], member["membership"]) for member in members}

            eventually(difference, f"{room} has its members", until=lambda wrong: not wrong)

    def choose_password(self, link):
        browser = Browser(self.ports)
        assert browser.open(link["link"]).status == 200, browser.page.body
        assert browser.fill(password=PASSWORD).status in (200, 303), browser.page.body

    def connect(self, number):
        """Signs a device in with the email address, and returns it with its sync token."""
        name = self.names[number % USERS]
        client = Client.login(self.ports[number % 3], f"{name}@corp.example")
        self.context.cleanup.callback(client.close)
        first = client.sync(filter=LAZY_MEMBERS)
        assert set(first["rooms"]["join"]) == {self.rooms[room] for room in self.rooms_of(name)}, name
        # The polls begin when all devices have signed in. An idle connection could time out just as its poll is sent.
        client.close()
        return client, first["next_batch"]

    def start_apps(self, web_user, phone_user):
        web = element_web.command("element_web_member.cjs", SERVER, web_user, PASSWORD)
        trust = {**os.environ, "NODE_EXTRA_CA_CERTS": str(self.console.web.certificate.chain)}
        phone = [sys.executable, ROOT / "Tests/Support/clients/element_x_member.py", self.context.scratch / "phone"]
        return (
            App(self.context, [*self.wrapper, *web], trust),
            App(self.context, [*self.wrapper, *phone, SERVER, phone_user, PASSWORD], sdk_environment()),
        )

    def appoint(self, room, name):
        """Appoints the administrator of a private room, which needs an approval."""
        request = self.owner.json("room", "appoint", room, name)
        self.console.node.cli("approval", "approve", request["id"], room)
        self.owner.cli("room", "appoint", room, name)
        assert self.owner.json("room", "show", room)["administrators"] == [user_id(name)]


def listen(client, since, text):
    """Keeps a long poll open until a message with the text arrives."""
    while text not in json.dumps(update := client.sync(since, 15_000, filter=LAZY_MEMBERS)):
        since = update["next_batch"]


@pytest.mark.timeout(1500)
def test_organisation_is_imported_connects_and_changes_without_an_alert(context):
    company = Organisation(context)
    owner, console = company.owner, company.console
    console.node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(context.scratch / "recovery"), timeout=300)
    result = company.import_users()
    assert (result["created"], result["groups_created"]) == (USERS, GROUPS)
    company.create_rooms()
    company.expect_intended_members()
    assert owner.json("user", "list", "--status", "never-signed-in")["total"] == USERS

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(company.choose_password, owner.json("user", "sign-in-links")["links"]))
        devices = list(pool.map(company.connect, range(DEVICES)))
    assert owner.json("user", "list", "--status", "never-signed-in")["total"] == 0
    # The polls of a failed test end when the nodes stop.
    pool = ThreadPoolExecutor(DEVICES)
    context.cleanup.callback(pool.shutdown, wait=False)
    polls = [pool.submit(listen, *device, "Welcome to the chat") for device in devices]

    # A user moves to another team, and exchanges encrypted messages with it.
    mover, colleague, successor = (company.names[number] for number in (0, 1, 1 + GROUPS))
    leaver, room = company.names[1 + 2 * GROUPS], company.rooms[TEAMS[1]]
    web, phone = company.start_apps(colleague, mover)
    web("shows", company.rooms_of(colleague))
    phone("shows", company.rooms_of(mover))
    web("sends", room, "Before the move")
    company.teams[mover] = TEAMS[1]
    company.import_users()
    phone("shows", company.rooms_of(mover))
    web("sees", room, user_id(mover))
    for sender, reader, text in ((web, phone, "Welcome to the team"), (phone, web, "Glad to be here")):
        sender("sends", room, text)
        reader("reads", room, text)
    member = context.cleanup.enter_context(devices[1 + GROUPS][0].clone())
    kinds = [event["type"] for event in member.get(member.room_path(room, "messages?dir=b&limit=20"))["chunk"]]
    assert (kinds.count("m.room.encrypted"), kinds.count("m.room.message")) == (3, 0)
    company.teams[colleague] = TEAMS[0]
    company.import_users()
    web("shows", company.rooms_of(colleague))

    # Every device has stayed connected from the office.
    assert member.get(f"{API}/devices/{member.device}")["last_seen_ip"] == OFFICE
    member.send(company.rooms["Announcements"], "welcome", "Welcome to the chat")
    for poll in polls:
        poll.result(60)

    # The only administrator of a room leaves the organisation.
    company.appoint(room, leaver)
    orphaned = owner.json("user", "deactivate", leaver, "--yes")["rooms_needing_successor"]
    assert [each["room_id"] for each in orphaned] == [room]
    del company.teams[leaver]
    company.expect_intended_members()
    company.appoint(room, successor)
    member.set_state(room, "m.room.topic", {"topic": "Under new management"})

    window = console.window(console.session(owner))
    for path, text in {
        "overview": "3 of 3", "users": "Anna Berg", f"users/show?name={mover}": f"{TEAMS[1]} planning",
        "users/groups": TEAMS[-1], "rooms": f"Total: {3 * GROUPS}", f"rooms/show?room={room}": user_id(successor),
    }.items():  # fmt: skip
        window.open(f"{CONSOLE}/{path}")
        assert text in window.text, window.text
        console.look(window, "rollout-" + path.partition("?")[0].replace("/", "-"))

    assert owner.json("detection", "list")["detections"] == []
    for node in console.nodes.values():
        alerts = cli_json(node, "alert", "list")
        assert alerts["alerts"] + alerts["resolved"] == []
