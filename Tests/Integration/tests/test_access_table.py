"""Checks a three-node cluster against hand-written tables of roles, commands and client addresses."""

import itertools
import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.desk import PUBLIC, Desk, ask
from harness.eventually import eventually
from harness.matrix import Client
from harness.wire import Connection


ROOT = Path(__file__).resolve().parents[3]
NOT_FROM_HERE = b"Access is not allowed from this network"
#: Of requests that are refused late.
AT_ONCE = 400

ROLES = "owner administrator operator moderator auditor support".split()
#: Permission: (access for each of ROLES, commands). "✓" is allowed, "2" needs approval and "-" is denied. The local admin
#: socket may run every command. Maintain this table by hand: it must stay independent of AccessTable.swift.
PERMISSIONS = {
    "access.own":       ("✓ ✓ ✓ ✓ ✓ ✓", "access explain, audit witness"),
    "cluster.read":     ("✓ ✓ ✓ - ✓ -", "status, keys status, backup status, backup report, backup signer, cluster status, "
                                        "cluster show, cluster can-stop, cluster token list"),
    "cluster.manage":   ("✓ ✓ ✓ - - -", "keys rotate, log verify, log inspect, log digest, rebuild, backup drill, "
                                        "cluster drain, cluster undrain, cluster transfer-leadership, cluster remove, "
                                        "cluster address, cluster token revoke"),
    "backups.stop":     ("✓ - - - - -", "backup stop"),
    "data.export":      ("- - - - - -", "backup start, snapshot export, cluster add, cluster recover, log accept-loss, "
                                        "backup note-drill, messages sample"),
    "users.read":       ("✓ ✓ - - ✓ ✓", "user list, user show, ldap check"),
    "users.support":    ("✓ ✓ - - - ✓", "user unlock, user reset-password, user recover"),
    "users.manage":     ("✓ ✓ - - - -", "user create, user invite, user lock, user link, user unlink, user deactivate, "
                                        "ldap confirm"),
    "users.erase":      ("2 2 - - - -", "user deactivate --erase"),
    "rooms.moderate":   ("✓ ✓ - ✓ - -", "report list, report close, media list, media quarantine, media purge"),
    "rooms.erase":      ("2 2 - 2 - -", "keys shred-room"),
    "approvals.read":   ("✓ ✓ - ✓ ✓ -", "approval list, approval show"),
    "approvals.decide": ("✓ ✓ - ✓ - -", "approval approve, approval cancel"),
    "access.read":      ("✓ ✓ - - ✓ -", "role list, access list"),
    "roles.assign":     ("✓ ✓ - - - -", "role assign"),
    "ip_rules.manage":  ("✓ - - - - -", "access change, access confirm"),
    "audit.read":       ("✓ - - - ✓ -", "audit list, audit show, audit export, audit status"),
}  # fmt: skip

PLACES = {"office": "127.0.0.1", "home": "127.0.0.9", "abroad": "127.0.0.66"}
LISTS = [
    "deny 127.0.0.64/26",
    "allow 127.0.0.1 --role owner",
    "allow 127.0.0.1 --role administrator --listener admin",
    "deny 127.0.0.9 --role operator --listener client",
    "allow 127.0.0.1 --role bot",
]
#: What comes of them. `open`: routes for anybody; `commands`: those of the role.
FROM = {
    #                 office                home                  abroad
    "owner":         ("open chat commands", "open",               ""),
    "administrator": ("open chat commands", "open chat",          ""),
    "operator":      ("open chat commands", "open commands",      ""),
    "moderator":     ("open chat commands", "open chat commands", ""),
    "auditor":       ("open chat commands", "open chat commands", ""),
    "support":       ("open chat commands", "open chat commands", ""),
    "user":          ("open chat",          "open chat",          ""),
    "bot":           ("open chat",          "open",               ""),
    "stranger":      ("open",               "open",               ""),
}  # fmt: skip
#: Routes that no list keeps anybody from.
EVERYWHERE = re.compile(
    r"GET /(livez|readyz|health|_matrix/client/versions|\.well-known/matrix/client|auth_metadata)"
    r"|GET /warbler/(keys|\.well-known/.*)|POST /refresh|POST /warbler/(token|revoke|logout/.*)"
)
#: Routes for anybody. All others are `chat`.
OPEN = re.compile(
    r"\w+ /(warbler/.*|login|login/sso/.*|register.*|auth/.*/fallback/web)"
    r"|GET /(metrics|directory/room/.*|directory/list/.*|_matrix/federation/v1/openid/userinfo)"
)
#: Whose accounts they may not change, and which roles they may not give.
ABOVE = {
    "administrator": "owner administrator auditor",
    "support": "owner administrator operator moderator auditor support",
}


def _table():
    """command → role → "✓", "2" or nothing."""
    table = {
        command: {role: mark.strip("-") for role, mark in zip(ROLES, marks.split(), strict=True)}
        for marks, commands in PERMISSIONS.values()
        for command in commands.split(", ")
    }
    rules = (ROOT / "Sources/System/AdminDefinitions/CommandCatalogue.swift").read_text()
    odd = {_request(command, {})[0] for command in table} ^ set(re.findall(r'>\(\s*"(\S+)"', rules))
    assert not odd, f"PERMISSIONS and the server list different commands: {odd}"
    return table


def _request(command, arguments):
    name, *flags = command.split(" --")
    return name.replace(" ", "."), arguments | dict.fromkeys(flags, True)


def _routes():
    """(name, method, its paths in turn), of the page that a unit test holds against the router."""
    served = (ROOT / "Specs/Reference/MatrixCoverage.md").read_text().split("## Not served")[0]
    found = re.findall(r"(?m)^\| `(\w+) (\S+)` \| (.*?) \|", served)
    assert len(found) > 150
    for method, path, versions in found + [("GET", f"/{one}", "—") for one in ("livez", "readyz", "health", "metrics")]:
        prefixes = ["" if one == "—" else f"/_matrix/client/{one}" for one in versions.split(", ")]
        yield f"{method} {path}", method, itertools.cycle([one + re.sub("{.*?}", "x", path) for one in prefixes])


def _as_root(node, command, arguments=None):
    with socket.socket(socket.AF_UNIX) as line:
        line.connect(node.socket)
        line.sendall(json.dumps({"command": command, "arguments": arguments or {}}).encode() + b"\n")
        return next(answer for answer in map(json.loads, line.makefile()) if "ok" in answer)


def _digest(node):
    return _as_root(node, "log.digest")["result"]["digest"]


def _visit(node, token, source, method, path):
    with Connection(node.port, token=token, timeout=120) as connection:
        connection.source = source
        answer = connection.request(method, path, None if method == "GET" else {})
    if answer.status == 403 and NOT_FROM_HERE in answer.body:
        return "kept out"
    assert answer.status < 500 and answer.status != 429, (method, path, answer.status, answer.body)
    return "unknown" if b"M_MISSING_TOKEN" in answer.body and "/federation/" not in path else "served"


class Company:
    """One of each role, with a chat and a desk; each request goes to the next node."""

    def __init__(self, context):
        limits = {"long_poll_timeout_seconds": 1, "connections_per_address": 2 * AT_ONCE}
        three = Cluster(context, 3, {"partitions": {"count": 4}, "server": PUBLIC, "limits": limits})
        self.nodes = list(three.nodes.values())
        self.turn = itertools.cycle(self.nodes)
        self.table, self.chats, self.spares, self.desks = _table(), {"stranger": None}, {}, {}
        for role in list(FROM)[:-1]:
            node = next(self.turn)
            self.chats[role] = Client.register(node.port, role).token
            self.spares[role] = [Client.login(node.port, role).token for _ in PLACES]
            node.cli("role", "assign", role, role)
            if "commands" in FROM[role][0]:
                self.desks[role] = Desk(context, node, role).log_in()
        anna = Client.register(node.port, "anna")
        self.room = anna.create_room()
        anna.post(anna.room_path(self.room, "report"), {"reason": "spam"})
        (report,) = _as_root(node, "report.list")["result"]["reports"]
        for words in LISTS:
            node.cli("access", *words.split())
        #: With these, a command that got through would change rows.
        self.harmful = {
            "name": "anna", "generate_password": True, "role": "bot", "room_id": self.room, "id": report["id"],
            "edit": "deny", "networks": ["10.0.0.0/8"],
        }  # fmt: skip
        eventually(lambda: len({_digest(node) for node in self.nodes * 3}) == 1, "all nodes have the same state", 90)
        self.digest = _digest(node)

    def cells(self):
        for role, row in FROM.items():
            for source, granted in zip(PLACES.values(), row):
                yield role, source, granted

    def is_unchanged(self, after):
        assert _digest(next(self.turn)) == self.digest, f"rows changed by {after}"

    def denies(self, role, command, source=None, /, **arguments):
        if command.startswith("cluster"):
            arguments["name"] = "c"
        status, answer = self.desks[role].ask(*_request(command, self.harmful | arguments), next(self.turn), source=source)
        assert (status, answer.get("code")) == (200, "E-ACCESS-DENIED"), (role, command, arguments, answer)
        self.is_unchanged((role, command))

    def visits(self):
        """(what should come of it, who, route, arguments of `_visit`)"""
        routes = list(_routes())
        for role, source, granted in self.cells():
            for name, method, paths in routes:
                if EVERYWHERE.fullmatch(name) or ("open" if OPEN.fullmatch(name) else "chat") in granted:
                    wanted = "served"
                else:
                    wanted = "unknown" if role == "stranger" and granted else "kept out"
                leaves = name == "POST /logout" and role != "stranger"
                token = self.spares[role].pop() if leaves else self.chats[role]
                yield wanted, role, name, (next(self.turn), token, source, method, next(paths))


def _hold(visits, at_once):
    with ThreadPoolExecutor(at_once) as pool:
        outcomes = pool.map(lambda one: _visit(*one[-1]), visits)
        wrong = [(*one[:3], one[3][2], got) for one, got in zip(visits, outcomes) if got != one[0]]
    assert not wrong, f"{len(wrong)} of (wanted, who, route, from, got): {wrong[:20]}"


def _refused_commands(company):
    late = []
    for role, source, granted in company.cells():
        for command, marks in company.table.items():
            request = _request(command, company.harmful)
            if "commands" in granted:
                if not marks[role]:
                    company.denies(role, command, source)
            elif role in company.desks:
                late.append((403, (next(company.turn), company.desks[role].token, *request, source)))
            # No chat session carries a role.
            if source == PLACES["office"] or role not in company.desks:
                late.append((401 if granted else 403, (next(company.turn), company.chats[role], *request, source)))
    # Lists answer after a second. What a command had changed would stay, with its answer, until all are through.
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for (wanted, request), (status, answer) in zip(late, pool.map(lambda one: ask(*one[1]), late)):
            assert status == wanted, (request[2:], status, answer)
    company.is_unchanged("commands that lists refused")


def _nobody_rises(company):
    changing = [one for one in company.table if re.match("user (?!list|show)|role assign", one)]
    for role, above in ABOVE.items():
        for other in above.split():
            for command in changing:
                if company.table[command][role] and (command, other) != ("role assign", role):
                    company.denies(role, command, name=other)
            for name in (role, "anna"):
                company.denies(role, "role assign", name=name, role=other)
        for command in ("user create --admin", "user invite --admin"):
            company.denies(role, command, name="new")
        company.denies(role, "role assign", role="groups")
    company.denies("operator", "access explain", user="owner", permission="status")
    company.denies("operator", "access explain", user="operator", permission="status", target="anna")


def _explanations(company):
    for permission, (_, commands) in PERMISSIONS.items():
        for command in commands.split(", "):
            name = permission if "--" in command else command.replace(" ", ".")
            said = _as_root(next(company.turn), "access.explain", {"user": "owner", "permission": name})
            assert said["result"]["permission"] == permission, (command, said)
    for role, source, granted in company.cells():
        for action, word in [("chat", "chat"), ("access.own", "commands")]:
            said = _as_root(next(company.turn), "access.explain", {"user": role, "permission": action, "from": source})
            assert (said["result"]["allowed"] == "yes") == (word in granted), (source, said)


def _allowed_commands(company):
    """Without arguments most get as far as to ask for them, and the cluster stays."""
    for command, marks in company.table.items():
        answers = [_as_root(next(company.turn), *_request(command, {}))]
        for role, source, granted in company.cells():
            if "commands" in granted and marks[role]:
                arguments = company.harmful if marks[role] == "2" else {}
                status, answer = company.desks[role].ask(*_request(command, arguments), next(company.turn), source=source)
                assert status == 200 and (marks[role] == "✓" or answer["result"]["state"] == "pending"), (role, command, answer)
                answers.append(answer)
        assert not {"E-ACCESS-DENIED", "E-ADMIN-COMMAND"} & {one.get("code") for one in answers}, (command, answers)


@pytest.mark.timeout(400)
def test_access_table_holds_for_every_role_route_and_command(context):
    company = Company(context)
    visits = list(company.visits())
    _refused_commands(company)
    _nobody_rises(company)
    _explanations(company)
    _hold([one for one in visits if one[0] != "served"], AT_ONCE)
    for _ in company.nodes:
        company.is_unchanged("routes that were refused")
    company.desks["administrator"].cli("user", "lock", "anna")
    assert _digest(next(company.turn)) != company.digest, "the digest tells nothing"
    _allowed_commands(company)
    served = [one for one in visits if one[0] == "served"]
    _hold([one for one in served if one[2] != "POST /logout/all"], 4)
    _hold(list({one[1]: one for one in served if one[2] == "POST /logout/all"}.values()), 4)
    context.note(f"{len(company.table)} commands, {len(visits) // len(FROM) // len(PLACES)} routes")
