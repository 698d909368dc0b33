"""The kinds of abuse, and the log growth that each one may cause."""

import json
import ssl
import time
from urllib.parse import quote

KINDS = []

#: Close to the limit of 64 KiB for an event or an account data item.
LARGE = "x" * 60_000
NOTHING = {"types": ["org.warbler.nothing"]}


class Kind:
    def __init__(self, body, burst, per_second, each, crowd):
        self.name = body.__name__
        self.body = body
        self.burst = burst
        self.per_second = per_second
        self.each = each
        self.crowd = crowd

    def log_bytes(self, seconds):
        """Returns the bytes that a node may append to its logs, including the second user's messages."""
        admitted = self.burst + self.per_second * seconds
        return round(admitted * self.each + 500_000 + 25_000 * seconds)


def kind(burst=0, per_second=0, each=2_000, crowd=0):
    """Registers a case whose rate limit admits `burst` requests and then `per_second`, each storing `each` bytes."""

    def register(body):
        KINDS.append(Kind(body, burst, per_second, each, crowd))
        return body

    return register


def messages(each=2_000):
    """Registers a case with the rate limit for messages."""
    return kind(100, 20, each)


def others(each=2_000):
    """Registers a case with the general rate limit."""
    return kind(200, 50, each)


def query(filter):
    return quote(json.dumps(filter))


# Expensive reads


@kind()
def abandoned_initial_syncs(worker):
    for _ in worker.rounds():
        worker.abandon_request("GET", "/sync?timeout=0")


@kind()
def full_state_syncs(worker):
    for _ in worker.rounds():
        worker.request("GET", "/sync?full_state=true&timeout=0")


@kind()
def syncs_whose_filter_matches_nothing(worker):
    encoded_filter = query({"room": {"timeline": NOTHING, "state": NOTHING}})
    for _ in worker.rounds():
        worker.request("GET", f"/sync?since={worker.world.early_token}&timeout=0&filter={encoded_filter}")


@kind()
def sliding_syncs_from_scratch(worker):
    everything = {"ranges": [[0, 9_999]], "required_state": [["*", "*"]], "timeline_limit": 1_000}
    parameters = {"lists": {str(number): everything for number in range(60)}}
    for _ in worker.rounds():
        worker.request("POST", "/org.matrix.simplified_msc3575/sync", parameters, api="/_matrix/client/unstable")


@kind()
def history_whose_filter_matches_nothing(worker):
    path = worker.world.path(worker.world.large_room, f"messages?dir=b&limit=1000&filter={query(NOTHING)}")
    for _ in worker.rounds():
        worker.request("GET", path)


@kind()
def members_and_state_of_a_large_room(worker):
    for iteration in worker.rounds():
        worker.request("GET", worker.world.path(worker.world.large_room, ("members", "state")[iteration % 2]))


@kind()
def directory_searches(worker):
    for iteration in worker.rounds():
        body = {"limit": 100, "filter": {"generic_search_term": f"nothing {iteration}"}}
        worker.request("POST", "/publicRooms", body)


@kind()
def message_searches(worker):
    context = {"before_limit": 100, "after_limit": 100, "include_profile": True}
    for iteration in worker.rounds():
        # A single kana cannot use the index, and "word" is in every message.
        criteria = {"search_term": ("の", "word")[iteration % 2], "filter": {"limit": 1_000}, "event_context": context}
        worker.request("POST", "/search", {"search_categories": {"room_events": criteria | {"include_state": True}}})


@kind()
def notifications_whose_filter_matches_nothing(worker):
    for _ in worker.rounds():
        worker.request("GET", "/notifications?limit=1000&only=highlight")


# Writes that are stored permanently


@messages(each=10_000)
def bans_of_non_members(worker):
    path = worker.world.path(worker.world.rooms[11], "ban")
    for iteration in worker.rounds():
        worker.request("POST", path, {"user_id": f"@unknown{iteration}:warbler.test", "reason": "x" * 7_000})


@messages()
def endless_thread_with_relation_reads(worker):
    root = worker.world.events[0]
    for iteration in worker.rounds():
        kind = ("m.thread", "m.reference")[iteration % 2]
        body = {"msgtype": "m.text", "body": "x", "m.relates_to": {"rel_type": kind, "event_id": root}}
        worker.request("PUT", worker.world.path(worker.world.large_room, f"send/m.room.message/t{iteration}"), body)
        path = f"/rooms/{quote(worker.world.large_room)}/relations/{quote(root)}?recurse=true&limit=1000"
        worker.request("GET", path, api="/_matrix/client/v1")
        worker.request("GET", f"/rooms/{quote(worker.world.large_room)}/threads", api="/_matrix/client/v1")


@others(each=66_000)
def repeated_account_data_writes(worker):
    for iteration in worker.rounds():
        # Every second write repeats the stored content.
        content = {"x": LARGE, "n": iteration * (iteration % 2)}
        worker.request("PUT", f"/user/{quote(worker.user)}/account_data/a{iteration % 2}", content)


@messages(each=66_000)
def large_state_events(worker):
    path = worker.world.path(worker.world.rooms[1], "state/org.warbler.large")
    for iteration in worker.rounds():
        worker.request("PUT", path, {"x": LARGE, "n": iteration})


@messages(each=3 * 66_000)
def large_delayed_events(worker):
    path = worker.world.path(worker.world.rooms[1], "state/org.warbler.delayed")
    for iteration in worker.rounds():
        worker.request("PUT", f"{path}?org.matrix.msc4140.delay=1", {"x": LARGE, "n": iteration})
        worker.request("GET", "/delayed_events", api="/_matrix/client/unstable/org.matrix.msc4140")


@messages()
def thousands_of_state_keys(worker):
    for iteration in worker.rounds():
        path = worker.world.path(worker.world.rooms[2], f"state/org.warbler.key/{iteration}")
        worker.request("PUT", path, {"n": iteration})


@messages()
def redactions_of_every_event(worker):
    for iteration in worker.rounds():
        event = worker.world.events[iteration % len(worker.world.events)]
        worker.request("PUT", worker.world.path(worker.world.large_room, f"redact/{quote(event)}/r{iteration}"), {})


@others(each=132_000)
def largest_push_rules_and_filters(worker):
    for iteration in worker.rounds():
        if iteration % 2:
            rule = {"actions": ["notify"], "pattern": f"{iteration}" + "*x" * 120}
            worker.request("PUT", f"/pushrules/global/content/r{iteration % 400}", rule)
        else:
            filter = {"room": {"rooms": [f"!{iteration}-{place}{'x' * 45}:warbler.test" for place in range(900)]}}
            worker.request("POST", f"/user/{quote(worker.user)}/filter", filter)


@kind(200, 50, each=4_000)
def repeated_device_key_uploads(worker):
    device = worker.client.device
    device_keys = {"user_id": worker.user, "device_id": device, "algorithms": [], "keys": {f"ed25519:{device}": "k"}}
    for iteration in worker.rounds():
        body = {
            "device_keys": {**device_keys, "signatures": {worker.user: {"ed25519:x": str(iteration)}}},
            "one_time_keys": {f"signed_curve25519:{iteration}-{n}": {"key": "x" * 40} for n in range(20)},
        }
        worker.request("POST", "/keys/upload", body)


@others(each=600_000)
def key_backup_uploads(worker):
    version = worker.world.backup
    key = {"first_message_index": 1, "forwarded_count": 0, "is_verified": False, "session_data": {"x": "x" * 500}}
    for iteration in worker.rounds():
        if iteration % 10 == 9:
            worker.request("GET", f"/room_keys/keys?version={version}")
            continue
        sessions = {f"{iteration}-{n}": key for n in range(800)}
        worker.request("PUT", f"/room_keys/keys/{quote(worker.world.large_room)}?version={version}", {"sessions": sessions})


@kind(50, 2)
def repeated_large_uploads(worker):
    for iteration in worker.rounds():
        worker.request("POST", "/upload", {"x": LARGE * 50, "n": iteration}, api="/_matrix/media/v3")


# Requests that affect other users


@others(each=66_000)
def to_device_flood(worker):
    victim = worker.world.neighbour.user
    for iteration in worker.rounds():
        worker.request("PUT", f"/sendToDevice/m.flood/{iteration}", {"messages": {victim: {"*": {"x": LARGE}}}})


@others()
def one_time_key_claims(worker):
    victim = worker.world.neighbour
    for _ in worker.rounds():
        claims = {victim.user: {victim.device: "signed_curve25519"}}
        worker.request("POST", "/keys/claim", {"one_time_keys": claims})


@kind(20, 1, crowd=30)
def typing_flood(worker):
    path = worker.world.path(worker.world.large_room, f"typing/{quote(worker.user)}")
    for iteration in worker.rounds():
        worker.request("PUT", path, {"typing": iteration % 2 == 0})


@kind(crowd=30)
def presence_flood(worker):
    path = f"/presence/{quote(worker.user)}/status"
    for iteration in worker.rounds():
        body = {"presence": ("online", "offline")[iteration % 2], "status_msg": f"{iteration} " + "x" * 400}
        worker.request("PUT", path, body)


@others()
def oscillating_read_markers(worker):
    path = worker.world.path(worker.world.large_room, "read_markers")
    for iteration in worker.rounds():
        event = worker.world.events[-1 - iteration % 100]
        worker.request("POST", path, {"m.fully_read": event, "m.read": event, "m.read.private": event})


@kind(10, 0.2, each=110 * 6_000)
def rooms_with_a_hundred_invitations(worker):
    invitees = [member.user for member in worker.world.members[:100]]
    for _ in worker.rounds():
        worker.request("POST", "/createRoom", {"invite": invitees, "name": "x" * 200})


@kind(40, 2, each=6_000)
def repeated_joins_and_leaves(worker):
    room = worker.world.others[worker.number]
    for _ in worker.rounds():
        worker.request("POST", f"/join/{quote(room)}", {})
        worker.request("POST", worker.world.path(room, "leave"), {})


# Requests that need no account


@kind(40, 2)
def guessed_passwords_names_and_tokens(worker):
    for iteration in worker.rounds():
        password = ("a long password", "a wrong password")[iteration % 2]
        login = {"type": "m.login.password", "password": password}
        match worker.number % 4:
            case 0:
                worker.request("POST", "/login", {**login, "identifier": {"type": "m.id.user", "user": "mallory"}})
            case 1:
                worker.request("POST", "/login", {**login, "identifier": {"type": "m.id.user", "user": f"x{iteration}"}})
            case 2:
                new = {"username": f"new{iteration}", "password": password, "auth": {"type": "m.login.dummy"}}
                worker.request("POST", "/register", new)
            case 3:
                worker.request("GET", "/account/whoami", token=f"{worker.client.token[:-4]}{iteration % 9_999:04}")


@kind()
def slowly_sent_requests(worker):
    """Sends headers that never end, and bodies at just above the minimum transfer rate."""
    starts = [
        worker.head("GET", "/sync", "X: " + "y" * 2_000)[:-2_000],
        worker.head("PUT", f"/user/{quote(worker.user)}/account_data/slow", "Content-Length: 60000"),
    ]
    held = []
    for _ in worker.rounds():
        while len(held) < 130 and (connection := worker.open()):
            connection.setblocking(False)
            held.append((connection, (b"x: y\r\n", worker.body(b"x" * 600))[len(held) % 2]))
            _push(connection, starts[(len(held) - 1) % 2])
        held = [(connection, more) for connection, more in held if _push(connection, more)]
        time.sleep(0.5)


def _push(connection, data):
    try:
        connection.send(data)
    except (BlockingIOError, ssl.SSLWantWriteError):
        pass
    except OSError:
        connection.close()
        return False
    return True


@kind()
def idle_connections(worker):
    held = []
    for _ in worker.rounds():
        if connection := worker.open():
            held.append(connection)
        if len(held) > 200:
            held.pop(0).close()


# This case is last because the changes keep propagating to the rooms for some time.


@kind(10, 0.2, each=300 * 3_000)
def display_name_changes_in_hundreds_of_rooms(worker):
    for iteration in worker.rounds():
        worker.request("PUT", f"/profile/{quote(worker.user)}/displayname", {"displayname": f"Mallory {iteration}"})
