"""A year in the life of one company, on the Debian packages. Each step follows the manual in Specs.

WARBLER_SEED selects the data, the employees and the nodes that fail.
"""

import json
import os
import random
import re
import secrets
import time
from collections import Counter
from urllib.parse import quote

import pytest
import yaml

from harness import scim
from harness.backups import backup_status, restore_point, wait_for_backup, wait_for_files
from harness.browser import Browser
from harness.checkout import UNPROTECTED
from harness.cluster import admit_clients
from harness.defaults import PASSWORD
from harness.devices import API
from harness.doctor import check_ids
from harness.eventually import eventually
from harness.gray_failures import delayed_syncs
from harness.history import page_to_start
from harness.irc import Heisenbridge, IRCUser, start_irc_server
from harness.matrix import Client, now
from harness.media_store import wait_for_offload
from harness.messages import ENCRYPTED
from harness.node import SERVER_NAME
from harness.remote_cli import PUBLIC
from harness.synapse import Synapse
from harness.synapse_generator import populate
from harness.synapse_world import DELETED, user_id

from premises import CONFIG, HTTPS, OFFICE, SERVICES, Premises
from promises import Promises, check
from staff import PATIENCE_SECONDS, Employee, PatientClient, for_each, working

TEAMS, TEAM_SIZE = 25, 20
#: The number of teams that chat, and of the members who do so in each. The other accounts never sign in.
ACTIVE_TEAMS, ACTIVE_MEMBERS = 5, 6
BACKUP, MEDIA_STORE = "offsite:backups/chat", "s3:media/files"


def wait(read, description, until=bool):
    return eventually(read, description, PATIENCE_SECONDS, until=until, interval=1)


class Company:
    """The state that the steps share, and the procedures that several steps use."""

    def __init__(self, context):
        self.context, self.seed = context, int(os.environ.get("WARBLER_SEED", 1))
        self.random, self.premises, self.promises = random.Random(self.seed), Premises(context), Promises()
        self.recovery_file = context.scratch / "warbler-recovery.txt"
        #: The members of the cluster, and the employees who chat.
        self.nodes, self.staff = [], []
        #: User ID → SCIM resource.
        self.resources = {}
        #: The unencrypted room in which all employees write, and the user who reads the imported rooms.
        self.lobby = self.ben = None

    @property
    def admin(self):
        """The node on which the administrator works."""
        return self.nodes[0]

    @property
    def employees(self):
        """Everyone who is signed in. Ben reads the imported rooms and owns the bridge."""
        return [self.ben, *self.staff]

    def employee(self, user, team=None, port=HTTPS):
        return Employee(port, user, PASSWORD, self.promises, self.seed, team)

    def working(self, **options):
        return working(self.staff, self.lobby, **options)

    def broken_promises(self):
        for_each(lambda employee: employee.listen(), self.staff)
        return check(self.promises, self.employees)

    def add_node(self, server):
        """Nodes.md"""
        (token,) = re.findall(r"--join (\S+)", self.admin.cli("cluster", "add", server.name).stdout)
        server.install_configuration(self.admin.path(CONFIG).read_text())
        server.cli("setup", "--join", token, "--listen", f"{server.address}:8008", *UNPROTECTED)
        self.nodes.append(server)

    def wait_for_cluster(self):
        def is_complete(status):
            missing = [node["files_missing"] for node in status["nodes"] if node["up"]]
            return status["failure_tolerance"] == 1 and missing == [0, 0, 0]

        wait(lambda: self.admin.json("cluster", "status", check=False), "three nodes have all data", is_complete)

    def start_backup(self, target):
        """BackUp.md. It also replaces the credentials of a running backup."""
        self.premises.backups.define_remote(self.admin)
        with self.admin.borrowing(self.recovery_file) as file:
            self.admin.cli("backup", "start", target, "--recovery-file", file)

    def wait_for_backup(self):
        """Waits until the backup has every write that is acknowledged now. It needs a later write."""
        moment = time.time() * 1000

        def is_complete(status):
            (target,) = status["targets"]
            return status["healthy"] and target["restorable_until"] > moment and not target["pending_files"]

        wait(lambda: backup_status(self.admin), "the backup is complete", is_complete)

    def drill(self):
        self.wait_for_backup()
        with self.admin.borrowing(self.recovery_file) as file:
            assert self.admin.json("backup", "drill", "--recovery-file", file)["messages_decrypted"]

    def connect_directory(self):
        """Groups.md#provision-with-scim"""
        token = self.admin.json("token", "create", "directory", "--role", "scim", "--lifetime", "1y", "--user", "anna")
        self.scim_token = token["token"]

    def provision(self, method, path, body):
        with PatientClient(HTTPS, token=self.scim_token) as directory:
            response = directory.request(method, scim.PREFIX + path, body)
        assert response.status in (200, 201), response.body
        return response.json()

    def use_link(self, employee, link):
        """Chooses a password at a sign-in link or a recovery link, and signs in on a new device."""
        browser, employee.password = Browser([HTTPS]), secrets.token_hex(12)
        assert browser.open(link).status == 200, browser.page.body
        assert browser.fill(password=employee.password).status in (200, 303), browser.page.body
        employee.sign_in()

    def expect_new_secrets(self, reason):
        """Records that all tokens must stop working."""
        for employee in self.employees:
            self.promises.revoke_token(f"{employee.user} before {reason}", employee.token)
        self.promises.revoke_token(f"SCIM before {reason}", self.scim_token, f"{scim.PREFIX}/Users")
        registration = yaml.safe_load(self.bridge.registration.read_text())
        self.promises.revoke_token(f"the bridge before {reason}", registration["as_token"])

    def recover_exposed_accounts(self, employees, reason):
        """Incidents.md#replace-the-passwords. `employees` have not changed their passwords."""
        # Wrong passwords for many accounts would look like an attack.
        self.promises.revoke_password(f"a password before {reason}", employees[0].user, employees[0].password)
        self.admin.cli("user", "recover", "anna")
        output = self.admin.cli("user", "recover", "--exposed", "--yes").stdout
        links = dict(re.findall(r"(@\S+)[^@]*?(https://\S+)", output))
        assert links.keys() & {one.user for one in self.employees} == {one.user for one in employees}
        for_each(lambda employee: self.use_link(employee, links[employee.user]), employees)
        assert not self.admin.json("user", "list", "--exposed")["users"]

    def replace_integration_tokens(self):
        """Bridges.md#change-the-registration-or-replace-the-tokens, and a new token for SCIM."""
        self.bridge.process.kill()
        self.bridge.process.wait()
        tokens = {name: secrets.token_hex(32) for name in ("as_token", "hs_token")}
        registration = yaml.safe_load(self.bridge.registration.read_text())
        self.bridge.registration.write_text(yaml.safe_dump(registration | tokens))
        with self.admin.borrowing(self.bridge.registration) as file:
            self.admin.cli("appservice", "rotate", "heisenbridge", file)
        self.admin.cli("integration", "resume", "heisenbridge")
        self.bridge.start(f"https://{OFFICE}", self.ben.user)
        self.connect_directory()
        self.talk_on_irc()

    def wait_for_text(self, room, text):
        wait(lambda: text in str(page_to_start(self.ben, room)), f"Ben reads {text!r}")

    def talk_on_irc(self):
        """Sends a message through the bridge in each direction."""
        word = secrets.token_hex(4)
        visitor = IRCUser(self.context, self.irc_port, f"v{word}", "#chat")
        # The visitor appears in the room when the bridge is connected to IRC.
        self.wait_for_text(self.irc_room, f"v{word}")
        visitor.say(f"question {word}")
        self.wait_for_text(self.irc_room, f"question {word}")
        self.ben.send(self.irc_room, word, f"answer {word}")
        assert visitor.receive("PRIVMSG") == ("ben", f"answer {word}")
        self.promises.witness(self.ben, self.irc_room)

    def dismiss_someone(self):
        """Returns an employee from SCIM who has uploaded a file, and who no longer works."""
        employee = self.random.choice([one for one in self.staff if one.user in self.resources])
        employee.upload()
        self.staff.remove(employee)
        self.promises.revoke_token(f"{employee.user} after leaving", employee.token)
        return employee

    def wait_for_erasures(self):
        wait(lambda: self.admin.json("approval", "list")["approvals"], "no erasure waits", lambda waiting: not waiting)


def import_synapse(company):
    """ImportAndExport.md#import-from-synapse"""
    synapse, promises = Synapse(company.context).start(), company.promises
    world = populate(synapse)
    founders = [Client.register(synapse.port, name, PASSWORD) for name in ("fay", "gil", "hugo")]
    company.lobby = founders[0].create_room(preset="public_chat")
    team = founders[0].create_room(preset="public_chat", initial_state=[ENCRYPTED])
    for founder in founders:
        founder.join(team)
        founder.join(company.lobby)
        company.staff.append(company.employee(founder.user, team, synapse.port))
    company.ben = company.employee(user_id("ben"), port=synapse.port)
    for_each(Employee.sign_in, company.employees)
    with company.working():
        for room in company.ben.get(f"{API}/joined_rooms")["joined_rooms"]:
            promises.witness(company.ben, room)
        # Synapse still shows an erased user's messages to those who received them.
        promises.erased |= {event for (_, event), message in promises.history.items() if DELETED in str(message)}
        promises.history = {key: one for key, one in promises.history.items() if key[1] not in promises.erased}
        for place in world.media.values():
            response = company.ben.request("GET", f"/_matrix/client/v1/media/download/{place}")
            if response.status == 200:
                promises.add_file(place, response.body)
            else:
                promises.erased.add(place)
        for description, token in world.dead_tokens.items():
            promises.revoke_token(f"{description} in Synapse", token)

        company.nodes.append(node := company.premises.new_server(1, "warbler-import"))
        node.cli(
            "setup", "--server-name", SERVER_NAME, "--public-url", PUBLIC["public_base_url"],
            "--listen", f"{node.address}:8008", "--behind-proxy", *UNPROTECTED,
        )  # fmt: skip
        node.cli("config", "set", CONFIG, f"network.trusted_proxies=127.0.0.0/8,::1,{SERVICES}")
        node.cli("setup")
    synapse.stop()
    # The company gives up the generator's single sign-on provider.
    synapse.configure(oidc_providers=[])
    node.run("mkdir", "-p", synapse.folder)
    node.copy(synapse.folder, synapse.folder)
    assert "The check passed" in node.cli("import", "synapse", "--check", "--from", synapse.config).stdout
    node.cli("import", "synapse", "--owner", "anna", "--from", synapse.config)
    for employee in company.employees:
        employee.close()
        employee.connection = Client(HTTPS, token=employee.token, timeout=90).connection


def grow_to_three_nodes(company):
    with company.working():
        for number in (2, 3):
            company.add_node(company.premises.new_server(number))
        company.wait_for_cluster()


def provision_staff(company):
    """Users.md#import-users-from-a-csv-file and Groups.md#provision-with-scim"""
    admin, hires = company.admin, []
    admin.cli("policy", "set", "network.office_networks", OFFICE)
    company.connect_directory()

    def create_user(name):
        body = {"schemas": [scim.SCHEMAS + "User"], "userName": f"{name}@corp.example", "externalId": f"id-{name}"}
        company.resources[user_id(name)] = company.provision("POST", "/Users", body)
        return company.resources[user_id(name)]

    with company.working():
        lobby = admin.json("room", "create", "Announcements", "--public")["room_id"]
        admin.cli("group", "link", "all-staff", lobby)
        active_teams = company.random.sample(range(TEAMS), ACTIVE_TEAMS)
        for team in range(TEAMS):
            group, names = f"Team {team}", [f"employee{team}.{number}" for number in range(TEAM_SIZE)]
            body = {"displayName": group, "members": scim.references(*for_each(create_user, names))}
            company.provision("POST", "/Groups", {"schemas": [scim.SCHEMAS + "Group"], **body})
            room = admin.json("room", "create", group)["room_id"]
            admin.cli("group", "link", group, room)
            if team in active_teams:
                chosen = company.random.sample(names, ACTIVE_MEMBERS)
                hires += [company.employee(user_id(name), room) for name in chosen]
        wait(lambda: not admin.json("group", "status")["pending_changes"], "the rooms match the groups")
        links = {one["user_id"]: one["link"] for one in admin.json("user", "sign-in-links")["links"]}
        assert company.resources.keys() <= links.keys()
        for_each(lambda employee: company.use_link(employee, links.pop(employee.user)), hires)
    assert company.resources.keys() <= company.ben.get(company.ben.room_path(lobby, "joined_members"))["joined"].keys()
    assert all(employee.state(employee.team, "m.room.encryption") for employee in hires)
    company.staff, company.lobby = company.staff + hires, lobby
    company.unused_link = links[min(links.keys() & company.resources.keys())]


def add_bridge(company):
    """Bridges.md#add-a-bridge"""
    ben, context = company.ben, company.context
    company.irc_port, company.bridge = start_irc_server(context), Heisenbridge(context, SERVICES)
    with company.admin.borrowing(company.bridge.registration) as file:
        company.admin.cli("appservice", "add", file, "--yes")
    company.bridge.start(f"https://{OFFICE}", ben.user)

    def accept_invitation():
        (room,) = wait(lambda: ben.sync().get("rooms", {}).get("invite"), "the bridge invites Ben")
        ben.join(room)
        return room

    def command(room, text, reply):
        ben.send(room, text, text)
        company.wait_for_text(room, reply)

    company.wait_for_text(control := accept_invitation(), "Howdy")
    command(control, "ADDNETWORK test", "Network added")
    command(control, f"ADDSERVER test 127.0.0.1 {company.irc_port}", "Server added")
    command(control, "OPEN test", "You have been invited")
    company.wait_for_text(network := accept_invitation(), "network room")
    command(network, "CONNECT", "Welcome to the Internet Relay Network")
    ben.send(network, "join", "JOIN #chat")
    company.irc_room = accept_invitation()
    company.talk_on_irc()


def add_storage(company):
    """Disk.md#use-a-media-store and BackUp.md#protect-backups-from-ransomware"""
    premises = company.premises
    with company.working():
        premises.media.replace_credentials()
        premises.media.define_remote(company.admin)
        company.admin.cli("media", "store", "add", MEDIA_STORE, "--cache", "1MiB")
        premises.backups.replace_credentials()
        company.start_backup(BACKUP)
        company.wait_for_backup()
        wait_for_offload(company.admin, PATIENCE_SECONDS)
        wait(
            lambda: company.admin.json("doctor", check=False), "the doctor confirms the protection of the backup",
            lambda report: "backup-protection" in check_ids(report, "passed"),
        )  # fmt: skip


def survive_a_slow_disk(company):
    slow, healthy = company.random.sample(company.nodes, 2)
    with company.working() as wait_for_everyone:
        with delayed_syncs(slow.path("/opt/disk-delay"), 1.5):
            text = f"Node {slow.name} is degraded: its disk is slow."
            wait(lambda: healthy.cli("cluster", "status", check=False).stdout, text, lambda status: text in status)
            wait_for_everyone()
        company.wait_for_cluster()


def respond_to_a_stolen_node(company):
    """Incidents.md#respond-to-a-stolen-node"""
    premises, stolen = company.premises, company.random.choice(company.nodes)
    company.nodes.remove(stolen)
    admin, victim = company.admin, company.random.choice(company.staff)
    with company.working(ends_sessions=True) as wait_for_everyone:
        stolen.cut_power()
        wait_for_everyone()
        assert Browser([HTTPS]).open(company.unused_link).status == 200
        company.expect_new_secrets("the theft")
        with admin.borrowing(company.recovery_file) as file:
            admin.cli("cluster", "remove", stolen.name, "--compromised", "--recovery-file", file, "--yes")
    assert Browser([HTTPS]).open(company.unused_link).status == 400

    for_each(lambda employee: employee.sign_in(keeps_device=True), company.employees)
    # The victim misses the deadline and loses the device, which first receives the keys that were sent to it.
    victim.listen()
    for_each(Employee.change_password, [employee for employee in company.employees if employee is not victim])
    company.recover_exposed_accounts([victim], "the theft")
    with company.working():
        stolen_user = premises.backups.replace_credentials()
        company.start_backup(BACKUP)
        premises.backups.revoke(stolen_user)
        stolen_user = premises.media.replace_credentials()
        premises.media.define_remote(admin)
        admin.cli("media", "store", "add", MEDIA_STORE)
        premises.media.revoke(stolen_user)
        company.replace_integration_tokens()
        company.add_node(premises.new_server(stolen.address[-1]))
        company.wait_for_cluster()
        assert [node.json("keys", "status")["compromised_generations"] for node in company.nodes] == [1, 1, 1]
        company.drill()


def restart_each_node(company):
    """Configure.md#change-the-configuration"""
    with company.working():
        for node in company.random.sample(company.nodes, 3):
            process = node.shell("systemctl show --property=MainPID warbler")
            node.cli("config", "set", CONFIG, "keys.rotation_days=30")
            node.cli("config", "check", CONFIG)
            node.cli("cluster", "can-stop", "--wait")
            node.cli("setup")
            assert node.shell("systemctl show --property=MainPID warbler") != process
        company.wait_for_cluster()
    assert company.admin.json("cluster", "status")["config_differences"] == "none"
    assert not PatientClient.failures, "no client may notice a rolling restart"


def erase_under_a_legal_hold(company):
    """Retention.md#place-a-legal-hold and Retention.md#erase-user-data"""
    admin, leaver = company.admin, company.dismiss_someone()
    with company.working():
        admin.cli("hold", "place", leaver.team)
        departure = scim.operations(scim.replace(active=False))
        company.provision("PATCH", scim.path_of(company.resources[leaver.user]), departure)
        admin.cli("user", "deactivate", leaver.user, "--erase", "--yes")
        company.promises.revoke_password("the password of an erased user", leaver.user, leaver.password)
        assert "hold" in admin.cli("keys", "shred-room", leaver.team, "--yes", check=False).stderr
    assert not company.broken_promises(), "the hold must preserve the user's messages and files"
    with company.working():
        held = {send.event for send in company.promises.messages.snapshot() if send.room == leaver.team}
        admin.cli("hold", "export", leaver.team, "evidence")
        exported = map(json.loads, admin.path("/root/evidence/events.jsonl").read_text().splitlines())
        assert held <= {event["event_id"] for event in exported if "ciphertext" in event["content"]}
        admin.cli("hold", "lift", leaver.team, "--yes")
        company.wait_for_erasures()
    company.promises.erase(leaver.user)


def suffer_ransomware(company):
    """An intruder with root access vandalises the chat, and then destroys the nodes, the backup and the media store."""
    premises, intruder = company.premises, company.random.choice(company.nodes)
    leaver, victim = company.dismiss_someone(), company.random.choice(company.staff)
    with company.working():
        backed_up = now()
        company.wait_for_backup()
        company.as_of, restored = restore_point(), now()
    victim.say(company.lobby)
    # The first erasure is genuine, so the restore must repeat it. Each waits a minute for the stolen node.
    company.genuine, *company.forged = (f"erasure:{one}" for one in (leaver.user, victim.user, victim.team))
    erasures = [("user", "deactivate", one.user, "--erase") for one in (leaver, victim)]
    for_each(lambda words: intruder.cli(*words, "--yes"), [*erasures, ("keys", "shred-room", victim.team)])
    wait_for_backup(intruder)
    for node in company.nodes:
        node.shell("systemctl kill --signal=KILL warbler; systemctl stop warbler; rm -r /var/lib/warbler/*")
    for storage in (premises.backups, premises.media):
        storage.define_remote(intruder)
    intruder.shell(f"""
        mkdir /tmp/notes
        for name in $(rclone lsf {BACKUP}/manifests); do echo pay >/tmp/notes/$name; done
        rclone copy --s3-no-check-bucket /tmp/notes {BACKUP}/manifests
        rclone delete {BACKUP}; rclone delete {MEDIA_STORE}
    """)
    assert not intruder.shell(f"rclone lsf -R --files-only {BACKUP}; rclone lsf -R --files-only {MEDIA_STORE}")
    company.promises.erase(leaver.user)
    company.promises.rewind(backed_up, restored)
    company.expect_new_secrets("the ransomware")


def restore_after_the_attack(company):
    """Restore.md#restore-after-an-attack and Restore.md#restore-the-latest-data"""
    premises, configuration = company.premises, company.admin.path(CONFIG).read_text()
    for node in company.nodes:
        node.cut_power()
    premises.backups.mc("ilm", "rule", "remove", "--all", "--force", "minio/backups")
    premises.media.mc("mb", "minio/media-new")
    company.nodes = [node := premises.new_server(1)]
    for storage in (premises.backups, premises.media):
        storage.revoke(storage.replace_credentials())
        storage.define_remote(node)
    node.install_configuration(configuration)
    with node.borrowing(company.recovery_file) as file:
        restore = ["setup", "--restore", file, "--as-of", company.as_of]
        listed = node.cli(*restore, "--dry-run").stderr
        assert {company.genuine, *company.forged} <= set(re.findall(r"ignored +(\S+)", listed)), listed
        node.cli(
            *restore, "--confirm", company.genuine, "--listen", f"{node.address}:8008",
            "--media-store", "s3:media-new/files",
        )  # fmt: skip
    company.recovery_file = company.context.scratch / "warbler-recovery.txt.new"
    company.start_backup("offsite:backups/after-attack")
    admit_clients(node)
    company.wait_for_erasures()
    company.recover_exposed_accounts(company.employees, "the ransomware")
    with company.working():
        company.replace_integration_tokens()
        for number in (2, 3):
            company.add_node(premises.new_server(number))
        wait_for_files(node, PATIENCE_SECONDS)
        wait_for_offload(node, PATIENCE_SECONDS)
        company.wait_for_cluster()
        company.drill()


def break_every_kind_of_promise(company):
    """Shows that the checker can fail, by changing the server or the record behind its back."""
    promises, employee = company.promises, company.staff[-1]

    def redact(client, room, event):
        client.put(client.room_path(room, f"redact/{quote(event, safe='')}/{secrets.token_hex(4)}"), {})

    redact(employee, company.lobby, employee.say(company.lobby))
    redact(company.ben, *next(key for key, (sender, _) in promises.history.items() if sender == company.ben.user))
    employee.call("DELETE", f"{API}/room_keys/keys?version={employee.backup_version}")
    company.admin.cli("media", "purge", f"mxc://{next(iter(promises.files))}", "--yes")
    promises.erased.add(employee.say(company.lobby))
    promises.revoke_token("a valid token", employee.token)
    assert company.broken_promises().keys() == {"messages", "history", "room keys", "files", "erased", "credentials"}


STEPS = (
    import_synapse, grow_to_three_nodes, provision_staff, add_bridge, add_storage, survive_a_slow_disk,
    respond_to_a_stolen_node, restart_each_node, erase_under_a_legal_hold, suffer_ransomware, restore_after_the_attack,
)  # fmt: skip


@pytest.mark.long
@pytest.mark.long_timeout(7200)
def test_rehearsal_of_a_year_in_production_breaks_no_promise(context):
    company = Company(context)
    for step in STEPS:
        began = now()
        PatientClient.failures.clear()
        step(company)
        context.note(f"{step.__name__} {now() - began:.0f} s, failed requests {dict(Counter(PatientClient.failures))}")
        print(context.notes[-1])
        # No node runs between the attack and the restore.
        if step is not suffer_ransomware:
            assert not company.broken_promises(), f"after {step.__name__}"
    context.note(f"seed {company.seed} checked {company.promises.summary()}")
    break_every_kind_of_promise(company)
