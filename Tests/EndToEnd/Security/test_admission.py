"""Tests that every kind of credential passes the same admission, and that derived credentials end with their parents."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from harness import appservices
from harness.credentials import API, HOME, MANY_KEYS, Credential, Issuer, Request, bearer
from harness.delayed_events import PATH, pending, schedule, update
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client, Refused
from harness.wire import Connection, Transport

ELSEWHERE = "203.0.113.66"
HOUR = 3_600
#: The smallest thresholds become 0.7 MiB of history and 10 messages.
SENSITIVE = {"detection_volume_percent": 5}


def issue(context, kind, **sections):
    site = Issuer(context, **sections)
    credential = getattr(site, kind)()
    response = credential.use(site.node)
    assert credential.accepted(response), (response.status, response.body)
    return site, credential


def assert_refused(credential, response):
    assert response.status < 429 and not credential.accepted(response), (response.status, response.body[:300])


def start(site, message):
    connection = site.context.cleanup.enter_context(site.node.connect(timeout=300))
    connection.open()
    connection.socket.sendall(message)
    return connection


def during_request(site, credential, change):
    """Calls `change` while the last byte of a request is outstanding, and returns the response."""
    message = credential.message()
    connection = start(site, message[:-1])
    change()
    connection.socket.sendall(message[-1:])
    return connection.read_response()


def lock(context, kind):
    site, credential = issue(context, kind)
    assert_refused(credential, during_request(site, credential, lambda: site.node.cli("user", "lock", credential.user)))
    assert_refused(credential, credential.use(site.node))


def suspension(context, kind):
    site, credential = issue(context, kind)
    response = during_request(site, credential, lambda: site.node.cli("user", "suspend", credential.user))
    if kind == "browser":
        assert credential.accepted(response), "a suspended user can still secure their account"
    else:
        assert_refused(credential, response)


def ip_rules(context, kind):
    site, credential = issue(context, kind)
    response = during_request(site, credential, lambda: site.node.cli("access", "deny", HOME, "--role", credential.role))
    assert response.status == 403
    assert credential.accepted(credential.use(site.node, source=ELSEWHERE))
    site.node.cli("access", "deny", ELSEWHERE)
    assert credential.use(site.node, source=ELSEWHERE).status == 403


def revocation(context, kind):
    site, credential = issue(context, kind)
    assert_refused(credential, during_request(site, credential, credential.revoke))


def rate_limit(context, kind):
    limits = {f"{group}_{name}": value for group in ("other", "message", "upload") for name, value in (("per_second", 0.001), ("burst", 40))}
    site, credential = issue(context, kind, rate_limits=limits)
    assert any(credential.use(site.node, source=f"192.0.2.{number}").status == 429 for number in range(1, 42))
    Client.register(site.node.port, "neighbour").sync()


def throttling(context, kind):
    site, credential = issue(context, kind, detection={"shared_session": "throttle", "spam": "throttle", "bulk_reading": "throttle"}, testing=SENSITIVE)
    # Some credentials are normally used from many networks. A throttle of their user still binds them.
    stolen = site.session() if kind in ("delay_id", "service_token", "scim_token") else credential
    if kind == "app_service":
        site.fill_room(8, body="a" * 50_000)
    request = credential.expensive if kind == "app_service" else None

    def attack():
        for source in (HOME, ELSEWHERE):
            # The separate session only reads, because a throttle of its messages would not bind the credential.
            stolen.use(site.node, request if stolen is credential else stolen.expensive, source)
        return credential.use(site.node, request, ELSEWHERE).status == 429

    eventually(attack, "a detection throttles the credential", 40, interval=0.5)
    assert json.loads(site.node.cli("detection", "list", "--json").stdout)["detections"]


def fairness(context, kind):
    site, credential = issue(context, kind, rate_limits={"upload_burst": 100})
    neighbour = Client.register(site.node.port, "neighbour")
    neighbour.connection.timeout = 300
    neighbour.sync()
    if credential.expensive:
        site.fill_room(12, **MANY_KEYS)

    def ticks():
        return sum(map(int, Path(f"/proc/{site.node.pid}/stat").read_text().rpartition(")")[2].split()[11:13]))

    before, waits = ticks(), []
    flood = [start(site, credential.message(credential.expensive)) for _ in range(40)]
    for connection in flood:
        began = ticks()
        neighbour.sync()
        waits.append(ticks() - began)
        assert connection.read_response().status in (200, 429)
    # The server's CPU time, in hundredths of a second, does not depend on the load of the machine.
    assert max(waits) <= max(25, (ticks() - before) / 3), waits


@pytest.mark.timeout(400)
@pytest.mark.parametrize("kind", Issuer.KINDS)
@pytest.mark.parametrize("check", [lock, suspension, ip_rules, revocation, rate_limit, throttling, fairness])
def test_admission(context, check, kind):
    check(context, kind)


@pytest.mark.timeout(400)
def test_credentials_work_and_end_on_every_node_with_default_limits(context):
    context.transport = Transport.TLS
    site = Issuer(context, 3, rate_limits=None)
    credentials = [getattr(site, kind)() for kind in ("session", "app_service", "agent", "webhook", "delay_id", "browser")]
    for credential in credentials:
        assert all(credential.accepted(credential.use(node)) for node in site.nodes), credential.request
    for user in {credential.user for credential in credentials}:
        site.node.cli("user", "lock", user)
    for credential in credentials:
        eventually(lambda: not any(credential.accepted(credential.use(node)) for node in site.nodes), f"{credential.request} is refused")


@pytest.mark.parametrize("route", ["agent", "sync", "sliding_sync"])
def test_bulk_reading_is_detected_and_throttled(context, route):
    site, credential = issue(context, "agent" if route == "agent" else "session", detection={"bulk_reading": "throttle"}, testing=SENSITIVE)
    site.fill_room(5, body="a" * 50_000)
    since = site.anna.sync()["next_batch"]
    subscription = {"room_subscriptions": {site.room: {"timeline_limit": 10, "required_state": []}}}
    request = {
        "agent": credential.expensive,
        "sync": Request("GET", f"{API}/sync"),
        "sliding_sync": Request("POST", "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync", subscription),
    }[route]
    assert credential.accepted(credential.use(site.node, request))
    eventually(lambda: not credential.accepted(credential.use(site.node, request)), "reading is throttled", 30, interval=1)
    assert 429 in [site.session().use(site.node, site.history).status for _ in range(2)]
    site.anna.send(site.room, "live", "live")
    assert site.room in site.anna.sync(since, timeout=30_000)["rooms"]["join"], "new messages still arrive"


def test_agent_reads_a_limited_number_of_bytes(context):
    site, agent = issue(context, "agent")
    site.fill_room(30, padding="a" * 60_000)
    assert 10 < len(agent.use(site.node, agent.expensive).json()["result"]["structuredContent"]["messages"]) < 20


def test_sign_out_ends_a_shared_agent_token_but_not_the_devices(context):
    site, agent = issue(context, "agent", detection={"shared_session": "sign_out"})
    eventually(lambda: 401 in [agent.use(site.node, source=one).status for one in (HOME, ELSEWHERE)], "the grant ends", 40, interval=0.5)
    site.anna.sync()


def status_of(request, *arguments):
    with pytest.raises(Refused) as caught:
        request(*arguments)
    return caught.value.status


@pytest.mark.parametrize("end", [pytest.param("logout", marks=pytest.mark.ci), "new_login"])
def test_derived_credentials_end_with_their_session_except_a_departure_from_a_call(context, end):
    site = Issuer(context)
    anna, room, port = site.anna, site.room, site.node.port
    thief = Client.login(port, anna.user)
    call, key = "org.matrix.msc3401.call.member", f"_{anna.user}_{thief.device}"
    thief.set_state(room, call, {"application": "m.call"}, key)
    departure = schedule(thief, room, f"state/{call}/{key}", {}, HOUR)
    own = schedule(anna, room, "state/m.room.topic/", {"topic": "a"}, HOUR)
    planted = [
        schedule(thief, room, "state/m.room.join_rules/", {"join_rule": "public"}, HOUR),
        schedule(thief, room, f"state/{call}/{key}", {"application": "m.call"}, HOUR),
        schedule(thief, room, f"state/{call}/_@ben:warbler.test_PHONE", {}, HOUR),
    ]
    own_identity, stolen_identity = (
        "/_matrix/federation/v1/openid/userinfo?access_token=" + one.post(f"{API}/user/{anna.user}/openid/request_token", {})["access_token"]
        for one in (anna, thief)
    )
    if end == "logout":
        site.node.cli("user", "logout", "anna", "--device", thief.device)
    else:
        anna.post(f"{API}/login", {"type": "m.login.password", "user": "anna", "password": "a long password", "device_id": thief.device})
    assert {one["delay_id"] for one in pending(anna)} == {departure, own}
    assert {status_of(update, port, delay_id, "send") for delay_id in planted} == {404}
    assert status_of(anna.get, stolen_identity) == 401 and anna.get(own_identity)["sub"] == anna.user
    update(port, departure, "send")
    eventually(lambda: anna.state(room, call, key) == {}, "the device leaves the call")


def assert_only_own_event_is_sent(anna, room, port):
    for event in pending(anna):
        if event["type"] == "org.example.own":
            update(port, event["delay_id"], "send")
        else:
            assert status_of(update, port, event["delay_id"], "send") == 403
    types = eventually(lambda: [one["type"] for one in page_to_start(anna, room)], "the event arrives", until=lambda found: "org.example.own" in found)
    assert "org.example.planted" not in types


@pytest.mark.parametrize("end", ["logout", "expiry"])
def test_tokens_and_listed_delay_ids_end_with_the_session_that_received_them(context, end):
    lifetime = {"session_idle_timeout_seconds": 10 if end == "expiry" else 0}
    port = context.node(settings={"partitions": {"count": 1}, "server": lifetime}).start().port
    anna = Client.register(port, "anna")
    room = anna.create_room()
    own = schedule(anna, room, "send/org.example.own/1", {}, HOUR)
    thief = Client.login(port, anna.user)
    listed = pending(thief)[0]["delay_id"]
    update(port, listed, "restart")
    planted = schedule(thief, room, "send/org.example.planted/1", {}, HOUR / 2)
    anna.sync()
    identity = "/_matrix/federation/v1/openid/userinfo?access_token=" + thief.post(f"{API}/user/{anna.user}/openid/request_token", {})["access_token"]
    auth = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": "anna"}, "password": "a long password"}
    own_login, stolen_login = (
        {"type": "m.login.token", "token": one.post("/_matrix/client/v1/login/get_token", {"auth": auth})["login_token"]} for one in (anna, thief)
    )
    if end == "logout":
        thief.post(f"{API}/logout", {})

    def has_ended():
        anna.sync()
        with Connection(port) as connection:
            return connection.request("GET", identity).status == 401

    eventually(has_ended, "the OpenID token ends", 30, interval=0.5)
    assert {status_of(update, port, delay_id, "restart") for delay_id in (listed, planted)} == {404}
    assert status_of(anna.post, f"{API}/login", stolen_login) == 403
    anna.post(f"{API}/login", own_login)
    assert pending(anna)[-1]["delay_id"] == own
    assert_only_own_event_is_sent(anna, room, port)


def test_compromise_of_the_server_keys_discards_earlier_delayed_events(context):
    site = Issuer(context)
    schedule(site.anna, site.room, "send/org.example.planted/1", {}, HOUR)
    site.node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    anna = Client.login(site.node.port, site.anna.user)
    schedule(anna, site.room, "send/org.example.own/1", {}, HOUR)
    assert_only_own_event_is_sent(anna, site.room, site.node.port)


def test_dead_delay_id_is_charged_to_the_address(context):
    site, dead = issue(context, "delay_id", rate_limits={"other_per_second": 0.001, "other_burst": 30})
    dead.use(site.node, Request("POST", dead.request.path.replace("/restart", "/cancel")))
    live = site.delay_id()
    assert {dead.use(site.node, source=ELSEWHERE).status for _ in range(31)} == {409, 429}
    assert live.use(site.node).status == 200
    assert 429 in [dead.use(site.node, Request("POST", f"{PATH}/guess/restart"), ELSEWHERE).status for _ in range(5)]


@pytest.mark.parametrize(
    "creation, change",
    [({}, ("m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2"})), ({"type": "m.space"}, ("m.room.join_rules", {"join_rule": "invite"}))],
    ids=["encrypted_room", "private_space"],
)
def test_delayed_plaintext_does_not_enter_a_room_that_now_forbids_it(context, creation, change):
    node = context.node(settings={"partitions": {"count": 1}, "server": {"encrypt_new_rooms": "private"}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(preset="public_chat", creation_content=creation)
    message = schedule(anna, room, "send/m.room.message/1", {"msgtype": "m.text", "body": "a"}, HOUR)
    marker = schedule(anna, room, "send/org.example.marker/2", {}, HOUR)
    anna.set_state(room, *change)
    assert status_of(update, node.port, message, "send") == 403
    update(node.port, marker, "send")
    types = eventually(
        lambda: [event["type"] for event in page_to_start(anna, room)], "the marker arrives", until=lambda found: "org.example.marker" in found
    )
    assert "m.room.message" not in types


def test_return_to_an_earlier_as_token_revives_no_session(context):
    node, first = Issuer(context).node, appservices.registration("irc")
    second = first | {"as_token": "a" * 40, "hs_token": "h" * 40}
    appservices.add_service(context, node, first)
    user = appservices.as_user(node, first).register_user("irc_ghost").user
    login = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": user}}
    sessions = []
    for current, following in [(first, second), (second, first), (first, second)]:
        sessions.append(Client(node.port, user, appservices.as_user(node, current).post(f"{API}/login", login)["access_token"]))
        sessions[-1].sync()
        appservices.rotate_tokens(context, node, following)
        assert {status_of(session.sync) for session in sessions} == {401}


@pytest.mark.parametrize("headers", [["Origin: https://evil.test"], ["Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: image"]], ids=["script", "image"])
def test_another_website_cannot_use_up_the_limits_of_its_visitors(context, headers):
    limits = {f"{group}_{name}": value for group in ("registration", "unknown_token") for name, value in (("per_second", 0.001), ("burst", 3))}
    node = Issuer(context, rate_limits=limits).node
    website, visitor = (
        Credential("", "", fields + bearer("a" * 40), Request("GET", f"{API}/account/whoami"), None)
        for fields in (headers, ["Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"])
    )
    assert 429 in [website.use(node).status for _ in range(4)]
    assert visitor.use(node).status == 401

    def register(caller, name):
        body = {"username": name, "password": "a long password", "auth": {"type": "m.login.dummy"}}
        return replace(caller, headers=caller.headers[:-1]).use(node, Request("POST", f"{API}/register", body)).status

    assert [register(website, f"user{number}") for number in range(4)] == [200, 200, 200, 429]
    assert register(visitor, "visitor") == 200


@pytest.mark.parametrize("kind", ["session", "agent"])
def test_exhausted_rate_limit_does_not_hide_a_shared_session(context, kind):
    site, credential = issue(context, kind, detection={"shared_session": "alert"}, rate_limits={"other_per_second": 0.001, "other_burst": 40})
    # These limits never refill, and an agent token is not even verified once its limit in one network is exhausted.
    assert 429 in [credential.use(site.node, credential.expensive, "192.0.2.1").status for _ in range(41)]

    def detections():
        assert {credential.use(site.node, credential.expensive, source).status for source in (HOME, ELSEWHERE)} == {429}
        return json.loads(site.node.cli("detection", "list", "--json").stdout)["detections"]

    eventually(detections, "the second network is detected", 40, interval=0.5)


@pytest.mark.parametrize("direction", ["upload", "download"])
def test_cpu_time_of_file_transfers_is_charged(context, direction):
    site, credential = issue(context, "upload", rate_limits={"other_per_second": 0.001, "other_burst": 5, "upload_burst": 100})
    request = replace(credential.request, body=bytes(64 << 20))
    if direction == "download":
        uploader = replace(credential, headers=bearer(Client.register(site.node.port, "ben").token))
        uri = uploader.use(site.node, request).json()["content_uri"]
        request = Request("GET", "/_matrix/client/v1/media/download/" + uri.removeprefix("mxc://"))
    assert any(credential.use(site.node, request).status == 200 and credential.use(site.node).status == 429 for _ in range(20))
