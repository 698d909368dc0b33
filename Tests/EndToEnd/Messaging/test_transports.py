"""Hostile input and unread responses cost the same on plain HTTP/1, HTTP/1 with TLS and HTTP/2."""

import time
from contextlib import suppress

import pytest

from harness import hostile, http2
from harness.matrix import Client
from harness.media import upload
from harness.wire import Transport


@pytest.mark.parametrize("name", [":method", ":scheme", ":authority", "te", "content-length"])
def test_combining_marks_in_an_http2_header_cost_no_more_than_other_text(context, name):
    context.transport = Transport.HTTP2
    node = context.node().start()
    # The ID of the CPU-time clock of another process: see clock_getcpuclockid(3).
    clock = (~node.pid << 3) | 2

    def cost(text):
        value = text.encode()
        pairs = [(key, value if key == name.encode() else old) for key, old in http2.fields("GET", "/livez")]
        if not name.startswith(":"):
            pairs += [(name.encode(), value), (name.encode(), value[:-2])]
        with node.connect() as connection:
            connection.open()
            before = time.clock_gettime(clock)
            for _ in range(10):
                with suppress(ConnectionError):
                    connection.session.request(pairs)
            return time.clock_gettime(clock) - before

    assert cost(hostile.long_run(24_000)) < 5 * cost("é" * 12_000) + 0.1


@pytest.mark.ci
def test_http2_connection_is_closed_if_its_headers_expand_far_beyond_their_size(context):
    context.transport = Transport.HTTP2
    node = context.node().start()
    long = "X-Long: " + "a" * 3_800
    with node.connect() as connection:
        for _ in range(20):
            assert connection.request("GET", "/livez", headers=[long]).status == 200
        with pytest.raises(OSError):
            connection.request("GET", "/livez", headers=[long] * 8)


@pytest.mark.parametrize("content", [pytest.param("state", marks=pytest.mark.ci), "file"])
def test_unread_responses_of_one_address_stay_within_its_memory_budget(context, transport, content):
    node = context.node(settings={"network": {"trusted_proxies": ["127.0.0.1"]}}).start()
    anna = Client.register(node.port, "anna")
    # Both bodies are larger than the kernel's socket buffers. The budget of an address is 32 MiB.
    if content == "state":
        room = anna.create_room()
        for number in range(130):
            anna.set_state(room, "large", {"text": "a" * 60_000}, str(number))
        path, accepted = anna.room_path(room, "state"), 4
    else:
        path, accepted = "/_matrix/client/v1/media/download/" + upload(anna, bytes(8 << 20)), 128

    def status(address):
        connection = context.cleanup.enter_context(anna.clone()).connection
        return connection.request("GET", path, headers=[f"X-Forwarded-For: {address}"], reads_body=False).status

    assert [status("203.0.113.1") for _ in range(accepted + 1)] == [200] * accepted + [503]
    assert status("203.0.113.2") == 200
