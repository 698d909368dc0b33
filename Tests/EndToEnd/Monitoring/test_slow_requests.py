"""Request IDs, and the log of slow requests."""

import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.wire import Transport

API = "/_matrix/client/v3"


def _slow_requests(node):
    """Returns the fields of each line, including one for each stage."""
    lines = re.findall(r"slow request (.*)\n", node.log_text())
    return [dict(re.findall(r"(\w+)=(\S+)", line) + re.findall(r"(\w+):(\d+)", line)) for line in lines]


@pytest.mark.parametrize("transport", [Transport.TLS, pytest.param(Transport.HTTP2, marks=pytest.mark.ci)])
def test_every_response_has_its_own_id_which_the_access_log_contains(context, transport):
    node = context.node(settings={**FEW, "logging": {"access_log": True}})
    node.add_tls_listener(transport)
    node.start()
    with node.connect() as connection:
        responses = [
            connection.request("GET", f"{API}/login", headers=["X-Request-ID: 800000000000000"]),
            connection.request("OPTIONS", f"{API}/login"),
            connection.request("GET", f"{API}/sync"),
            connection.request("GET", "/missing"),
            connection.request("POST", f"{API}/login", headers=["Content-Length: many"]),
        ]
    node.stop()
    assert [response.status for response in responses] == [200, 204, 401, 404, 400]
    logged = {name: int(status) for status, name in re.findall(r"status=(\d+) \S+ request=(\w{15})\n", node.log_text())}
    assert "800000000000000" not in logged
    for response in responses:
        assert logged[response.headers["x-request-id"]] == response.status
        assert response.headers["access-control-expose-headers"] == "X-Request-ID"


def test_long_polls_and_slow_clients_are_not_slow_requests(context):
    node = context.node(settings=FEW).start()
    ada = Client.register(node.port, "ada")
    wait_ms = 4_000

    def send_slowly(path):
        head = f"POST {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {ada.token}\r\nContent-Length: 2\r\n\r\n"
        with node.connect() as connection:
            connection.open()
            connection.socket.sendall(head.encode() + b"{")
            time.sleep(wait_ms / 1000)
            return connection.exchange(b"}").status

    since, began = ada.sync()["next_batch"], time.monotonic()
    with ThreadPoolExecutor() as pool:
        statuses = pool.map(send_slowly, ["/_matrix/media/v3/upload", f"{API}/publicRooms"])
        ada.sync(since, timeout=wait_ms)
        assert time.monotonic() - began >= wait_ms / 1000
        assert list(statuses) == [200, 200]
    node.stop()
    # A busy machine can make any request slow, but the wait must not be the reason.
    for line in _slow_requests(node):
        assert 900 < int(line["duration_ms"]) - int(line.get("wait", 0)) < wait_ms, line


def test_writes_that_wait_for_a_quorum_are_logged_with_their_stage_and_without_secrets(context):
    settings = {**FEW, "limits": None, "rate_limits": None}
    node = context.node("a", settings=settings)
    node.add_tls_listener(Transport.HTTP2)
    peers = Cluster(context, 3, settings, first_node=node.start()).running()[1:]
    ada = Client.register(node.port, "ada")
    room = ada.create_room()

    def put(path, timeout=30):
        with node.connect(timeout) as connection:
            body = {"msgtype": "m.text", "body": "secret"}
            return connection.request("PUT", ada.room_path(room, path) + "?secret", body, token=ada.token)

    for peer in peers:
        peer.process.send_signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        # A message takes the path without a task, and a state event the path with one.
        responses = pool.map(put, ["send/m.room.message/secret-1", "state/org.example.secret"])
        with pytest.raises(TimeoutError):
            put("send/m.room.message/secret-2", timeout=2)
        for peer in peers:
            peer.process.send_signal(signal.SIGCONT)
    for field, value in [("status", "499"), *(("request", response.headers["x-request-id"]) for response in responses)]:
        (line,) = eventually(lambda: [line for line in _slow_requests(node) if line[field] == value], "a line appears")
        assert 1_000 <= int(line.get("commit", 0)) + int(line.get("barrier", 0)) <= int(line["duration_ms"]), line
        assert not any(secret in str(line) for secret in ("secret", ada.token, ada.user, room[1:]))
