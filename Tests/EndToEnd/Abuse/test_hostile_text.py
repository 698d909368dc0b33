"""No request may cost more than linear time, stall a node, or keep another user from being served."""

import itertools
import json
import os
import select
import threading
import time
from collections import Counter
from statistics import median

import pytest

from harness import hostile
from harness.cluster import Cluster
from harness.compiler import compile_c
from harness.defaults import FEW
from harness.matrix import Client, Refused
from harness.remote_cli import PREFIX, PUBLIC
from harness.wire import Connection, Transport

#: Size limits keep their defaults. Only the limits on rates and daily totals are lifted.
SETTINGS = {
    "server": PUBLIC,
    "permissions": {"close_own_account": "all"},
    "limits": {"written_mebibytes_per_user_per_day": 1_000_000, "unknown_network_logins_per_user_per_day": 1_000_000},
    "rate_limits": {
        f"{group}_{kind}": 1_000_000
        for group in ("unknown_network_login", "typing", "upload", "download")
        for kind in ("per_second", "burst")
    },
}
V3 = "/_matrix/client/v3"


class Attack:
    """Sends cases from a fresh account per route, and replaces the account when a request ends it."""

    def __init__(self, ports, peer):
        self.ports, self.peer = itertools.cycle(ports), peer
        self.names = (f"attacker{number}" for number in itertools.count())
        self.attacker = None
        self.statuses = Counter()

    def reset(self):
        if self.attacker:
            self.attacker.client.close()
        self.attacker = hostile.Attacker(next(self.ports), next(self.names), self.peer)

    def send(self, method, template, case, size, around=lambda send: send()):
        path, body, headers = case.build(self.attacker, size)
        what = f"{method} {template} [{case.name}, {size} bytes]"
        try:
            response = around(lambda: self.attacker.client.connection.request(method, path, body, headers=headers))
        except OSError as problem:
            raise AssertionError(f"{what}: no response: {problem}") from None
        assert response.status < 500 and response.status != 429, f"{what}: {response.status} {response.body[:200]}"
        self.statuses[response.status] += 1
        ends_account = ("/logout", "/logout/all", "/deactivate", "/password", "/leave", "/upgrade", "/{deviceId}")
        if response.status == 200 and method != "GET" and template.endswith(ends_account):
            self.reset()
        return response

    def read_back(self):
        """Text that was accepted can also be expensive when the server reads it."""
        client, room = self.attacker.client, self.attacker.room
        lists = {"a": {"ranges": [[0, 99]], "timeline_limit": 9, "filters": {"not_room_types": ["a"]}}}
        try:
            client.sync()
            client.slide({"lists": lists, "extensions": {"account_data": {"enabled": True}}})
            client.get(f"{V3}/notifications")
            client.post(f"{V3}/user_directory/search", {"search_term": hostile.costly(200)})
            client.post(f"{V3}/publicRooms", {"filter": {"generic_search_term": hostile.costly(200)}})
            client.get(client.room_path(room, "messages?dir=b&limit=100"))
        except Refused as refused:
            assert refused.status < 500, refused


class Bystander(threading.Thread):
    """Sends and syncs on every node in turn. Any error or timeout fails the test."""

    def __init__(self, ports):
        super().__init__(daemon=True)
        self.client = Client.register(ports[0], "bystander")
        self.room = self.client.create_room()
        self.clients = [self.client.clone(port) for port in ports]
        self.stopping, self.failure, self.rounds, self.longest = threading.Event(), None, 0, 0

    def run(self):
        since = None
        try:
            for client in itertools.cycle(self.clients):
                began = time.monotonic()
                event = client.send(self.room, f"t{self.rounds}", "still here")
                synced = client.sync(since)
                assert event in [one["event_id"] for one in synced["rooms"]["join"][self.room]["timeline"]["events"]]
                since, self.rounds = synced["next_batch"], self.rounds + 1
                self.longest = max(self.longest, time.monotonic() - began)
                if self.stopping.wait(0.05):
                    return
        except Exception as problem:  # noqa: BLE001 (raised again by the test's own thread)
            self.failure = problem


@pytest.mark.timeout(2_400)
@pytest.mark.parametrize(
    "transport, stride",
    [pytest.param(Transport.HTTP2, 48, id="sample", marks=pytest.mark.ci)]
    + [pytest.param(transport, 1, id=transport.name.lower()) for transport in Transport],
    indirect=["transport"],
)
def test_hostile_text_in_every_field_stalls_no_node_and_no_other_user(context, transport, stride):
    """Sends one case in `stride`, counted across all routes."""
    numbers = itertools.count()
    cases = hostile.all_cases()
    cluster = Cluster(context, 3, SETTINGS if stride == 1 else SETTINGS | FEW)
    ports = [node.port for node in cluster.nodes.values()]
    bystander = Bystander(ports)
    attack = Attack(ports, Client.register(ports[0], "peer").user)
    bystander.start()
    for (method, template), group in cases.items():
        if not (group := [case for case in group if next(numbers) % stride == 0]):
            continue
        attack.reset()
        for case in group:
            for size in case.sizes:
                response = attack.send(method, template, case, size)
                if case.is_invalid and case.name.startswith(("{", "?", "headers:")):
                    assert response.status == 400, f"{method} {template} [{case.name}]: {response.status}"
        if method != "GET":
            attack.read_back()
        assert not bystander.failure, f"the other user was not served during {method} {template}: {bystander.failure!r}"
    # The route for remote administration is not one of the gateway's Matrix endpoints.
    with Connection(ports[0], token="a") as connection:
        for shape in (hostile.long_run, hostile.costly):
            body = {"command": shape(20_000), "arguments": {"name": shape(20_000)}}
            assert connection.request("POST", PREFIX + "command", body).status == 401
    bystander.stopping.set()
    bystander.join()
    assert not bystander.failure, bystander.failure
    assert len(cluster.running()) == 3
    assert attack.statuses[200] > 1_000 / stride, f"too few requests got past validation: {attack.statuses}"
    context.note(
        f"{attack.statuses.total()} requests, statuses {dict(sorted(attack.statuses.items()))}; "
        f"the other user completed {bystander.rounds} rounds, the slowest in {bystander.longest:.2f} s"
    )


#: Below this CPU time, in seconds, a difference is background noise.
NOISE = 0.003
SAMPLES = 7


@pytest.mark.long
@pytest.mark.timeout(3_600)
def test_doubling_hostile_text_at_most_triples_the_cpu_time(context, transport):
    node = context.node(settings=SETTINGS).start()
    attack = Attack([node.port], Client.register(node.port, "peer").user)
    # The ID of the CPU-time clock of another process: see clock_getcpuclockid(3).
    clock = (~node.pid << 3) | 2

    def cost(method, template, case, size):
        """The CPU time of one request, and at least `NOISE`."""
        times = [NOISE]

        def measured(send):
            before = time.clock_gettime(clock)
            response = send()
            times.append(time.clock_gettime(clock) - before)
            return response

        attack.send(method, template, case, size, measured)
        return max(times)

    def growth(method, template, case, size):
        """The median ratio of adjacent samples, because the machine's speed drifts, and the cost."""
        pairs = []
        while len(pairs) < SAMPLES and all(whole > NOISE for _, whole in pairs):
            pairs.append([cost(method, template, case, each) for each in (size // 2, size)])
        lowest = min(whole for _, whole in pairs)
        return median(whole / half for half, whole in pairs) if lowest > NOISE else 1, lowest

    results = []
    for (method, template), group in hostile.all_cases().items():
        attack.reset()
        for case in group:
            for size in (size for size in case.sizes if size > hostile.IDENTIFIER):
                name = f"{method} {template} [{case.name}, {size} bytes]"
                results.append((*growth(method, template, case, size), name))
    lines = [f"{ratio:.1f} times, {seconds * 1e3:.0f} ms: {name}" for ratio, seconds, name in sorted(results)[::-1]]
    _, seconds, name = max(results, key=lambda result: result[1])
    context.note(f"{len(results)} pairs; highest ratio {lines[0]}; highest cost {seconds * 1e3:.0f} ms: {name}")
    too_steep = sum(ratio > 3 for ratio, _, _ in results)
    assert not too_steep, "\n".join(lines[:too_steep])


def test_audit_log_truncates_long_arguments_of_a_failed_command(context):
    node = context.node().start()
    node.create_account("anna", "horse battery staple")
    for provider in ("a" * 512, "b" * 513, "c" * 100_000):
        assert node.cli("user", "link", "anna", provider, "1", check=False).returncode != 0
    lines = json.loads(node.cli("audit", "list", "--action", "user.link", "--json").stdout)["entries"]
    assert sorted(line["arg_provider"] for line in lines) == ["a" * 512, "b" * 509 + "...", "c" * 509 + "..."]


_STALL = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>

int EVP_EncryptUpdate(void *context, unsigned char *out, int *written, const unsigned char *in, int count) {
    static int (*real)(void *, unsigned char *, int *, const unsigned char *, int);
    if (!real) real = dlsym(RTLD_NEXT, "EVP_EncryptUpdate");
    while (in && count > 0 && memmem(in, count, "stall the leader", 16)) pause();
    return real(context, out, written, in, count);
}
"""


@pytest.mark.timeout(120)
def test_watchdog_logs_the_command_and_account_that_stalled_a_node(context):
    library = compile_c(context, "stall.so", _STALL, "-shared", "-fPIC")
    cluster = Cluster(context, 3)
    for node in cluster.nodes.values():
        node.stop()
        # The leader hangs when it encrypts the marker, which it does while it executes the command.
        node.wrapper = ["env", f"LD_PRELOAD={library}"]
        node.start()
    mallory = Client.register(cluster.nodes["a"].port, "mallory")
    path = mallory.room_path(mallory.create_room(), "send/m.room.message/1")
    # The response never arrives, so the request is only written. The connection stays open.
    body = b'{"msgtype": "m.text", "body": "stall the leader"}'
    head = f"PUT {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {mallory.token}\r\nContent-Length: {len(body)}"
    mallory.connection.socket.sendall(head.encode() + b"\r\n\r\n" + body)
    exits = [os.pidfd_open(node.pid) for node in cluster.nodes.values()]
    ready = select.select(exits, [], [], 60)[0]
    assert ready, "no node stopped"
    node = list(cluster.nodes.values())[exits.index(ready[0])]
    assert node.wait_exit() == 74
    line = next(line for line in node.log_text().splitlines() if "E-NODE-STALLED" in line)
    assert "SendEvent" in line and mallory.user in line and "storage" not in line, line
