"""The kinds of abuse, and by how much each may let the log grow."""

import json
import time
from urllib.parse import quote

KINDS = []

#: An event has 64 KiB at most, and so has an item of account data.
LARGE = "x" * 60_000
NOTHING = {"types": ["org.warbler.nothing"]}


class Kind:
    def __init__(self, body, at_once, per_second, each, crowd):
        self.name = body.__name__
        self.body = body
        self.at_once = at_once
        self.per_second = per_second
        self.each = each
        self.crowd = crowd

    def log_bytes(self, seconds):
        """What the limits let through, once in tables and once in the write-ahead files; and another person
        talks, too."""
        let_through = self.at_once + self.per_second * seconds
        return round(2 * (let_through * self.each + 500_000 + 25_000 * seconds))


def kind(at_once=0, per_second=0, each=2_000, crowd=0):
    """So many requests are let through at once and later on, which store so many bytes each."""

    def register(body):
        KINDS.append(Kind(body, at_once, per_second, each, crowd))
        return body

    return register


def messages(each=2_000):
    """Limited as messages are."""
    return kind(100, 20, each)


def others(each=2_000):
    """Limited as most requests are."""
    return kind(200, 50, each)


def query(filter):
    return quote(json.dumps(filter))


# What costs reading


@kind()
def abandoned_initial_syncs(hand):
    for _ in hand.rounds():
        hand.hang_up_on("GET", "/sync?timeout=0")


@kind()
def full_state_syncs(hand):
    for _ in hand.rounds():
        hand.ask("GET", "/sync?full_state=true&timeout=0")


@kind()
def syncs_whose_filter_matches_nothing(hand):
    chosen = query({"room": {"timeline": NOTHING, "state": NOTHING}})
    for _ in hand.rounds():
        hand.ask("GET", f"/sync?since={hand.world.early}&timeout=0&filter={chosen}")


@kind()
def sliding_syncs_from_scratch(hand):
    everything = {"ranges": [[0, 9_999]], "required_state": [["*", "*"]], "timeline_limit": 1_000}
    wishes = {"lists": {str(number): everything for number in range(60)}}
    for _ in hand.rounds():
        hand.ask("POST", "/org.matrix.simplified_msc3575/sync", wishes, api="/_matrix/client/unstable")


@kind()
def history_whose_filter_matches_nothing(hand):
    path = hand.world.path(hand.world.hall, f"messages?dir=b&limit=1000&filter={query(NOTHING)}")
    for _ in hand.rounds():
        hand.ask("GET", path)


@kind()
def members_and_state_of_a_large_room(hand):
    for turn in hand.rounds():
        hand.ask("GET", hand.world.path(hand.world.hall, ("members", "state")[turn % 2]))


@kind()
def directory_searches(hand):
    for turn in hand.rounds():
        body = {"limit": 100, "filter": {"generic_search_term": f"nothing {turn}"}}
        hand.ask("POST", "/publicRooms", body)


@kind()
def notifications_whose_filter_matches_nothing(hand):
    for _ in hand.rounds():
        hand.ask("GET", "/notifications?limit=1000&only=highlight")


# What is written, and kept


@messages(each=10_000)
def bans_of_non_members(hand):
    path = hand.world.path(hand.world.rooms[11], "ban")
    for turn in hand.rounds():
        hand.ask("POST", path, {"user_id": f"@stranger{turn}:warbler.test", "reason": "x" * 7_000})


@messages()
def endless_thread_with_relation_reads(hand):
    root = hand.world.events[0]
    for turn in hand.rounds():
        kind = ("m.thread", "m.reference")[turn % 2]
        body = {"body": "x", "m.relates_to": {"rel_type": kind, "event_id": root}}
        hand.ask("PUT", hand.world.path(hand.world.hall, f"send/m.room.message/t{turn}"), body)
        path = f"/rooms/{quote(hand.world.hall)}/relations/{quote(root)}?recurse=true&limit=1000"
        hand.ask("GET", path, api="/_matrix/client/v1")
        hand.ask("GET", f"/rooms/{quote(hand.world.hall)}/threads", api="/_matrix/client/v1")


@others(each=66_000)
def repeated_account_data_writes(hand):
    for turn in hand.rounds():
        # Every other time what is there already.
        content = {"x": LARGE, "n": turn * (turn % 2)}
        hand.ask("PUT", f"/user/{quote(hand.user)}/account_data/a{turn % 2}", content)


@messages(each=66_000)
def large_state_events(hand):
    path = hand.world.path(hand.world.rooms[1], "state/org.warbler.large")
    for turn in hand.rounds():
        hand.ask("PUT", path, {"x": LARGE, "n": turn})


@messages()
def thousands_of_state_keys(hand):
    for turn in hand.rounds():
        path = hand.world.path(hand.world.rooms[2], f"state/org.warbler.key/{turn}")
        hand.ask("PUT", path, {"n": turn})


@messages()
def redactions_of_every_event(hand):
    for turn in hand.rounds():
        event = hand.world.events[turn % len(hand.world.events)]
        hand.ask("PUT", hand.world.path(hand.world.hall, f"redact/{quote(event)}/r{turn}"), {})


@others(each=132_000)
def largest_push_rules_and_filters(hand):
    for turn in hand.rounds():
        if turn % 2:
            rule = {"actions": ["notify"], "pattern": f"{turn}" + "*x" * 120}
            hand.ask("PUT", f"/pushrules/global/content/r{turn % 400}", rule)
        else:
            filter = {"room": {"rooms": [f"!{turn}-{place}{'x' * 45}:warbler.test" for place in range(900)]}}
            hand.ask("POST", f"/user/{quote(hand.user)}/filter", filter)


@kind(200, 50, each=4_000)
def repeated_device_key_uploads(hand):
    device = hand.client.device
    about = {"user_id": hand.user, "device_id": device, "algorithms": [], "keys": {f"ed25519:{device}": "k"}}
    for turn in hand.rounds():
        body = {
            "device_keys": {**about, "signatures": {hand.user: {"ed25519:x": str(turn)}}},
            "one_time_keys": {f"signed_curve25519:{turn}-{n}": {"key": "x" * 40} for n in range(20)},
        }
        hand.ask("POST", "/keys/upload", body)


@others(each=600_000)
def key_backup_uploads(hand):
    version = hand.world.backup
    key = {"first_message_index": 1, "forwarded_count": 0, "is_verified": False, "session_data": {"x": "x" * 500}}
    for turn in hand.rounds():
        if turn % 10 == 9:
            hand.ask("GET", f"/room_keys/keys?version={version}")
            continue
        sessions = {f"{turn}-{n}": key for n in range(800)}
        hand.ask("PUT", f"/room_keys/keys/{quote(hand.world.hall)}?version={version}", {"sessions": sessions})


@kind(50, 2)
def repeated_large_uploads(hand):
    for turn in hand.rounds():
        hand.ask("POST", "/upload", {"x": LARGE * 50, "n": turn}, api="/_matrix/media/v3")


# What others notice


@others(each=66_000)
def to_device_flood(hand):
    victim = hand.world.neighbour.user
    for turn in hand.rounds():
        hand.ask("PUT", f"/sendToDevice/m.flood/{turn}", {"messages": {victim: {"*": {"x": LARGE}}}})


@others()
def one_time_key_claims(hand):
    victim = hand.world.neighbour
    for _ in hand.rounds():
        wish = {victim.user: {victim.device: "signed_curve25519"}}
        hand.ask("POST", "/keys/claim", {"one_time_keys": wish})


@kind(20, 1, crowd=30)
def typing_flood(hand):
    path = hand.world.path(hand.world.hall, f"typing/{quote(hand.user)}")
    for turn in hand.rounds():
        hand.ask("PUT", path, {"typing": turn % 2 == 0})


@kind(crowd=30)
def presence_flood(hand):
    path = f"/presence/{quote(hand.user)}/status"
    for turn in hand.rounds():
        words = {"presence": ("online", "offline")[turn % 2], "status_msg": f"{turn} " + "x" * 400}
        hand.ask("PUT", path, words)


@others()
def oscillating_read_markers(hand):
    path = hand.world.path(hand.world.hall, "read_markers")
    for turn in hand.rounds():
        event = hand.world.events[-1 - turn % 100]
        hand.ask("POST", path, {"m.fully_read": event, "m.read": event, "m.read.private": event})


@kind(10, 0.2, each=110 * 6_000)
def rooms_with_a_hundred_invitations(hand):
    people = [member.user for member in hand.world.members[:100]]
    for _ in hand.rounds():
        hand.ask("POST", "/createRoom", {"invite": people, "name": "x" * 200})


@kind(40, 2, each=6_000)
def repeated_joins_and_leaves(hand):
    room = hand.world.others[hand.number]
    for _ in hand.rounds():
        hand.ask("POST", f"/join/{quote(room)}", {})
        hand.ask("POST", hand.world.path(room, "leave"), {})


# What needs no account


@kind(40, 2)
def guessed_passwords_names_and_tokens(hand):
    for turn in hand.rounds():
        password = ("a long password", "a wrong password")[turn % 2]
        login = {"type": "m.login.password", "password": password}
        match hand.number % 4:
            case 0:
                hand.ask("POST", "/login", {**login, "identifier": {"type": "m.id.user", "user": "mallory"}})
            case 1:
                hand.ask("POST", "/login", {**login, "identifier": {"type": "m.id.user", "user": f"x{turn}"}})
            case 2:
                new = {"username": f"new{turn}", "password": password, "auth": {"type": "m.login.dummy"}}
                hand.ask("POST", "/register", new)
            case 3:
                hand.ask("GET", "/account/whoami", token=f"{hand.client.token[:-4]}{turn % 9_999:04}")


@kind()
def slowly_sent_requests(hand):
    """Heads without an end, and bodies just fast enough."""
    starts = [
        hand.head("GET", "/sync")[:-2],
        hand.head("PUT", f"/user/{quote(hand.user)}/account_data/slow", "Content-Length: 60000"),
    ]
    held = []
    for _ in hand.rounds():
        while len(held) < 130 and (connection := hand.open()):
            connection.setblocking(False)
            held.append((connection, (b"x: y\r\n", b"x" * 600)[len(held) % 2]))
            _push(connection, starts[(len(held) - 1) % 2])
        held = [(connection, more) for connection, more in held if _push(connection, more)]
        time.sleep(0.5)


def _push(connection, data):
    try:
        connection.send(data)
    except BlockingIOError:
        pass
    except OSError:
        connection.close()
        return False
    return True


@kind()
def idle_connections(hand):
    held = []
    for _ in hand.rounds():
        if connection := hand.open():
            held.append(connection)
        if len(held) > 200:
            held.pop(0).close()


# Last, for the rooms hear of it for a while


@kind(10, 0.2, each=300 * 3_000)
def display_name_changes_in_hundreds_of_rooms(hand):
    for turn in hand.rounds():
        hand.ask("PUT", f"/profile/{quote(hand.user)}/displayname", {"displayname": f"Mallory {turn}"})
