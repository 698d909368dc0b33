"""Tests that bad input to any route and malformed HTTP never cause a 5xx or a connection reset."""

import itertools
import random
import threading
import time
from collections import Counter

import pytest

from harness import mutations, routes
from harness.matrix import Client, Refused
from harness.wire import BrokenResponse

REQUESTS_MIN = 20_000
THREADS = 4
MEMORY_GROWTH_MAX = 1.10
SETTLE_SECONDS = 20
PASSWORD = "a long password"
#: A walker switches to a new room after this many requests, because it may have left or closed the
#: old one.
REQUESTS_PER_ROOM = 100


class Walker(threading.Thread):
    """A thread that takes routes from a shared list and sends their requests on one connection."""

    def __init__(self, walk, number):
        super().__init__(daemon=True)
        self.walk = walk
        self.number = number
        self.failure = None

    def run(self):
        try:
            user = _TestUser(self.walk.port, self.walk.new_name())
            while (route := self.walk.next_route()) is not None:
                self._route(route, user)
            user.client.close()
        except Exception as error:  # noqa: BLE001 (shown by the test's own thread)
            self.failure = error

    def _route(self, route, user):
        user.move()
        requests = self.walk.requests(route, user.value)
        first = mutations.base(route, user.value)
        response = self._send(user, first)
        if response is None or response.status == 404 and b"M_UNRECOGNIZED" in response.body:
            return
        self.walk.announced.add(str(route))
        for count, request in enumerate(requests, 1):
            if count % REQUESTS_PER_ROOM == 0:
                user.move()
            response = self._send(user, request)
            if response is None:
                continue
            if response.status == 401 and b"M_UNKNOWN_TOKEN" in response.body:
                user.reset(self.walk.new_name())

    def _send(self, user, request):
        try:
            response = user.client.connection.request(request.method, request.path, request.body)
        except BrokenResponse as error:
            self.walk.fault(f"{request}: {error}")
            return None
        self.walk.count(request, response)
        return response


class _TestUser:
    """A user with a room and an event, and the values that paths need."""

    def __init__(self, port, name):
        self.port = port
        self.client = None
        self.transactions = itertools.count()
        self.reset(name)

    def reset(self, name):
        """Registers a new account, for use when the previous token or account is no longer valid."""
        if self.client:
            self.client.close()
        self.client = Client.register(self.port, name, PASSWORD)
        self.move()

    def move(self):
        """Creates a new room in which the user has every permission."""
        try:
            self.room = self.client.create_room(preset="public_chat")
        except Refused as refused:
            if refused.status != 401:
                raise
            return self.reset(f"{self.client.user[1:].split(':')[0]}x")
        self.event = self.client.send(self.room, f"first{next(self.transactions)}", "first")

    def value(self, name):
        """Returns a valid value for the path parameter `name`."""
        if name == "txnId":
            return f"t{next(self.transactions)}"
        return {
            "roomId": self.room,
            "roomIdOrAlias": self.room,
            "userId": self.client.user,
            "eventId": self.event,
            "eventType": "m.room.message",
            "stateKey": "",
            "deviceId": self.client.device,
            "roomAlias": "#none:warbler.test",
            "type": "org.warbler.test",
            "tag": "m.favourite",
            "receiptType": "m.read",
            "keyName": "displayname",
            "filterId": "1",
            "kind": "content",
            "scope": "global",
            "ruleId": "lunch",
        }.get(name, "x")


class Walk:
    """One pass over all routes, with the requests for each route and the faults in the responses."""

    def __init__(self, port, all_routes, make_requests, names):
        self.port = port
        self.routes = iter(all_routes)
        self.requests = make_requests
        self.names = names
        self.lock = threading.Lock()
        self.sent = 0
        self.statuses = {}
        self.announced = set()
        self.faults = []

    def next_route(self):
        with self.lock:
            return next(self.routes, None)

    def new_name(self):
        with self.lock:
            return f"walker{next(self.names)}"

    def fault(self, text):
        with self.lock:
            self.faults.append(text)

    def count(self, request, response):
        fault = None
        if response.status >= 500:
            fault = f"{response.status} {response.body[:200]!r}"
        elif response.status >= 400:
            try:
                if not isinstance(response.json().get("errcode"), str) and response.status != 401:
                    fault = f"{response.status} without an errcode: {response.body[:200]!r}"
            except (ValueError, AttributeError):
                fault = f"{response.status} that is not a JSON object: {response.body[:200]!r}"
        with self.lock:
            self.sent += 1
            self.statuses[response.status] = self.statuses.get(response.status, 0) + 1
            if fault:
                self.faults.append(f"{request}: {fault}")

    def run(self):
        walkers = [Walker(self, number) for number in range(THREADS)]
        for walker in walkers:
            walker.start()
        for walker in walkers:
            walker.join()
        faults = "\n".join(self.faults[:30])
        assert not self.faults, f"{len(self.faults)} bad responses to {self.sent} requests:\n{faults}"
        for walker in walkers:
            if walker.failure:
                raise walker.failure


@pytest.mark.timeout(300)
@pytest.mark.long_timeout(1800)
def test_bad_input_to_every_route_causes_no_server_error(context):
    # Use small buffers, so that buffered writes do not look like memory growth.
    small = {"cache_budget_bytes": 24 << 20, "log_write_buffer_bytes": 2 << 20}
    settings = {
        "limits": {"long_poll_timeout_seconds": 1},
        "storage": {**small, "state_write_buffer_bytes": 2 << 20},
    }
    all_routes = routes.load()
    node = context.node(settings=settings).start()
    names = itertools.count()
    before = node.memory()
    first = Walk(node.port, all_routes, mutations.single, names)
    first.run()
    # Repeat the fields under the r0 prefix, then send pairs of bad values up to the request target.
    known = [route for route in all_routes if str(route) in first.announced]
    old = [_under_r0(route) for route in known if "/client/v3/" in route.path]
    second = Walk(node.port, old, mutations.single, names)
    second.run()
    # By now every table, cache and buffer has been used.
    settled = _settle(node, None)
    remaining = context.pick(REQUESTS_MIN, 10 * REQUESTS_MIN) - first.sent - second.sent
    rng = random.Random(7)
    each = max(remaining, 2_000) // len(known) + 1

    def pairs():
        walk = Walk(
            node.port, known, lambda route, values: mutations.pairs(route, values, rng, each), names
        )
        walk.run()
        return walk

    walks = [first, second, pairs()]
    sent = sum(walk.sent for walk in walks)
    assert sent >= REQUESTS_MIN, f"only {sent} requests were made"
    assert node.is_running(), node.log_tail()
    after = _settle(node, settled * MEMORY_GROWTH_MAX)
    if after > settled * MEMORY_GROWTH_MAX:
        # Memory that is allocated on first use stays allocated. A leak grows again in a second
        # pass.
        walks.append(pairs())
        settled, after = after, _settle(node, after * MEMORY_GROWTH_MAX)
        sent += walks[-1].sent
    statuses = Counter()
    for walk in walks:
        statuses.update(walk.statuses)
    context.note(
        f"{sent} requests to {len(known)} of {len(all_routes)} routes; responses "
        + " ".join(f"{status}×{count}" for status, count in sorted(statuses.items()))
        + f"; memory {before >> 20}, {settled >> 20}, {after >> 20} MiB"
    )
    assert after <= settled * MEMORY_GROWTH_MAX, (
        f"memory was {settled >> 20} MiB after {sent - walks[-1].sent} requests and is "
        f"{after >> 20} MiB after {sent}"
    )
    node.stop()


def _under_r0(route):
    return routes.Route(
        route.method, route.path.replace("/client/v3/", "/client/r0/"), route.query, route.body
    )


def _settle(node, goal):
    """Returns the node's memory usage once it stops falling or reaches `goal`."""
    deadline = time.monotonic() + SETTLE_SECONDS
    lowest = node.memory()
    while time.monotonic() < deadline and (goal is None or lowest > goal):
        time.sleep(0.5)
        now = node.memory()
        if goal is None and now >= lowest:
            return lowest
        lowest = min(lowest, now)
    return lowest


@pytest.mark.timeout(60)
def test_slow_half_closed_and_malformed_connections_do_not_affect_other_clients(context):
    node = context.node(settings={"limits": {"header_timeout_seconds": 1, "body_grace_seconds": 1}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    host = f"Host: 127.0.0.1:{node.port}\r\n"
    login = f"Authorization: Bearer {anna.token}\r\n"

    # A client that half-closes after its request still receives the whole response.
    with node.connect() as half:
        half.open()
        half.socket.sendall(
            f"GET /_matrix/client/v3/account/whoami HTTP/1.1\r\n{host}{login}\r\n".encode()
        )
        half.socket.shutdown(1)
        assert half.read_response().json()["user_id"] == anna.user

    # Pipelined requests are answered in order.
    with node.connect() as several:
        several.open()
        path = "/_matrix/client/v3/account/whoami"
        line = f"GET {path} HTTP/1.1\r\n{host}"
        several.socket.sendall((f"{line}{login}\r\n{line}\r\n{line}{login}\r\n").encode())
        assert [several.read_response().status for _ in range(3)] == [200, 401, 200]

    # Incomplete request headers time out, and other clients are served in the meantime.
    slow = node.connect(timeout=20)
    slow.open()
    slow.socket.sendall(b"GET /_matrix/client/versions HTTP/1.1\r\nX: ")
    body = node.connect(timeout=20)
    body.open()
    body.socket.sendall(
        f"PUT {anna.room_path(room, 'send/m.room.message/slow')} HTTP/1.1\r\n{host}{login}"
        "Content-Type: application/json\r\nContent-Length: 1000\r\n\r\n{".encode()
    )
    for number in range(50):
        anna.send(room, f"meanwhile{number}", "x")
    for connection in (slow, body):
        try:
            assert connection.read_response().status in (400, 408)
        except BrokenResponse:
            pass  # Closing the connection without a response is also acceptable.
        connection.close()

    # The server rejects ambiguous requests instead of guessing.
    post, chunked = f"POST /x HTTP/1.1\r\n{host}", "Transfer-Encoding: chunked\r\n\r\n"
    for what, message in {
        "two lengths": f"{post}Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        "length and chunks": f"{post}Content-Length: 3\r\n{chunked}0\r\n\r\n",
        "a bad chunk": f"{post}{chunked}zz\r\n",
        "a negative length": f"{post}Content-Length: -1\r\n\r\n",
        "a long line": f"GET /{'x' * 100_000} HTTP/1.1\r\n{host}\r\n",
        "a long header": f"GET / HTTP/1.1\r\n{host}X: {'x' * 100_000}\r\n\r\n",
        "many headers": f"GET / HTTP/1.1\r\n{host}" + "X: y\r\n" * 1_000 + "\r\n",
        "no HTTP": "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
        "a space in a name": f"GET / HTTP/1.1\r\n{host}X Y: z\r\n\r\n",
        "no host": "GET / HTTP/1.1\r\n\r\n",
    }.items():
        with node.connect(timeout=10) as connection:
            try:
                status = connection.exchange(message.encode("latin-1")).status
                assert 400 <= status < 500, f"{what}: {status}"
            except BrokenResponse as error:
                assert not error.begun, f"{what}: {error}"
    try:
        anna.send(room, "x" * 100_000, "too long a transaction ID")
        raise AssertionError("a transaction ID of 100,000 bytes was accepted")
    except Refused as refused:
        assert 400 <= refused.status < 500, refused
    assert node.is_running(), node.log_tail()
    node.stop()
